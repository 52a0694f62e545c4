package console

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/polylog-mq/polylog/test/harness"
)

// loginPage shows what the WebSocket ports answer. MQTT's answer is the code of its CONNACK.
const loginPage = `<!DOCTYPE html><body><script>
function ask(name, address, protocol, request) {
  const ws = new WebSocket('ws://' + address + '/ws', protocol)
  ws.binaryType = 'arraybuffer'
  ws.onopen = () => ws.send(Uint8Array.from(request, c => c.charCodeAt(0)))
  ws.onmessage = ({data}) => document.body.append(name + ' ' + (protocol == 'mqtt' ? new Uint8Array(data)[3] : data) + ' ')
}
ask('nobody', %[1]q, 'v12.stomp', 'CONNECT\n\n\0')
ask('guest', %[1]q, 'v12.stomp', 'CONNECT\nlogin:guest\npasscode:guest\n\n\0')
ask('ann', %[1]q, 'v12.stomp', 'CONNECT\nlogin:ann\npasscode:secret\n\n\0')
ask('nobody', %[2]q, 'mqtt', '\x10\x0c\0\x04MQTT\x04\x02\0\0\0\0')
ask('ann', %[2]q, 'mqtt', '\x10\x19\0\x04MQTT\x04\xc2\0\0\0\0\0\x03ann\0\x06secret')
</script>`

func TestPageOfAnotherOriginNeedsAPassword(t *testing.T) {
	s := harness.StartOn(t, harness.Machine{Env: []string{"POLYLOG_FIRST_USER=ann:secret"}}, t.TempDir(), harness.WithSTOMP, harness.WithMQTT)
	site := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, loginPage, s.Address("stomp-ws"), s.Address("mqtt-ws"))
	}))
	t.Cleanup(site.Close)
	b := open(t, site.Listener.Addr().String())
	b.to("", "another origin")
	for _, answer := range []string{"nobody ERROR", "guest ERROR", "ann CONNECTED", "nobody 4", "ann 0"} {
		b.see(answer)
	}
}
