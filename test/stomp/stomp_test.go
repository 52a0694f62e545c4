// Package stomp tests STOMP and the WebSocket listeners of the real binary.
package stomp

import (
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/coder/websocket"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/polylog-mq/polylog/internal/testkit/stompclient"
	"github.com/polylog-mq/polylog/test/harness"
	"github.com/polylog-mq/polylog/test/pki"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func cli(t *testing.T, s *harness.Server, stdin string, args ...string) string {
	t.Helper()
	out, errs, code := s.CLI(stdin, args...)
	if code != 0 {
		t.Fatalf("%v: %s", args, errs)
	}
	return out
}

// dialWeb opens a WebSocket, which must receive only text.
func dialWeb(t *testing.T, url, host, origin string, secure *tls.Config) *stompclient.Client {
	t.Helper()
	ws, _, err := websocket.Dial(t.Context(), url+"/ws", &websocket.DialOptions{ //nolint:bodyclose // the library closes it
		Subprotocols: []string{"v12.stomp"}, Host: host, HTTPHeader: http.Header{"Origin": {origin}},
		HTTPClient: &http.Client{Transport: &http.Transport{TLSClientConfig: secure}},
	})
	check(t, err)
	return stompclient.New(t, websocket.NetConn(t.Context(), ws, websocket.MessageText))
}

func TestReceiptsSurviveAKill(t *testing.T) {
	const subscribe = "SUBSCRIBE|destination:/topic/news.*|id:reader|durable:true|auto-delete:false|ack:client|receipt:1"
	s := harness.Start(t, harness.WithSTOMP)
	reader, writer := stompclient.Connect(t, s.Address("stomp")), stompclient.Connect(t, s.Address("stomp"))
	reader.Ask(subscribe, "RECEIPT")
	writer.Send("SEND|destination:/topic/news.a||read")
	reader.Ask("ACK|receipt:1|id:"+reader.Expect("MESSAGE||read").Header("ack"), "RECEIPT")
	writer.Ask("SEND|destination:/topic/news.a|receipt:1||unread", "RECEIPT")
	s.Kill()
	s.Restart()
	reader = stompclient.Connect(t, s.Address("stomp"))
	reader.Ask(subscribe, "RECEIPT")
	reader.Expect("MESSAGE||unread")
	s.Stop()
	reader.Expect("ERROR|message:connection_forced")
}

func TestOtherProtocols(t *testing.T) {
	s := harness.Start(t, harness.WithSTOMP)
	c := dialWeb(t, "ws://"+s.Address("stomp-ws"), "", "", nil)
	c.Ask("CONNECT", "CONNECTED")
	c.Ask("SEND|destination:/queue/service|reply-to:/temp-queue/r|correlation-id:7|colour:red|receipt:1||question", "RECEIPT")
	conn, err := amqp.Dial(s.AMQP())
	check(t, err)
	defer conn.Close()
	ch, err := conn.Channel()
	check(t, err)
	d, _, err := ch.Get("service", true)
	if err != nil || string(d.Body) != "question" || d.CorrelationId != "7" || d.Headers["colour"] != "red" {
		t.Fatalf("%+v, %v", d, err)
	}
	answer := strings.Repeat("日", 1<<20)
	check(t, ch.PublishWithContext(t.Context(), "", d.ReplyTo, false, false, amqp.Publishing{
		Body:    []byte(answer),
		Headers: amqp.Table{"n": 5, "user-id": "root"},
	}))
	c.Expect("MESSAGE|subscription:/temp-queue/r|n:5|!user-id:*||" + answer)

	cli(t, s, "from Kafka\n", "produce", "events")
	c.Ask("SUBSCRIBE|destination:/amq/queue/events|id:1", "MESSAGE|destination:/queue/events||from Kafka")
}

func TestLogins(t *testing.T) {
	ca, err := pki.New(t.TempDir())
	check(t, err)
	certificate, err := ca.Issue("ann", "ann")
	check(t, err)
	flags := append(ca.Flags("stomp", true), harness.WithSTOMP, "--stomp-websocket-tls-listen", "127.0.0.1:0",
		"--stomp-tls-login-from", "common_name", "--local-hosts", "dev")
	const page, guest, ann, accepted = "https://shop.example", "|login:guest|passcode:guest", "|login:ann|passcode:se:c\\ret", "CONNECTED"
	const otherOrigin = "ERROR||*another origin*"
	type login struct{ listener, host, origin, headers, want string }
	// Each refusal doubles a server's delay, so there are few for each.
	for option, logins := range map[string][]login{
		"--insecure": {
			{"ws", "", "", "", accepted},
			{"ws", "dev", "", guest, accepted},
			{"ws", "shop.example", "http://shop.example", guest, "ERROR||*local-hosts*"},
			{"ws", "", page, guest, otherOrigin},
			{"ws", "", page, ann, accepted},
			{"wss", "", page, "", otherOrigin},
		},
		"--require-login": {
			{"ws", "dev", "", "", "ERROR||*require-login*"},
			{"wss", "shop.example", "", "", accepted},
			{"wss", "shop.example", "http://shop.example", "", "ERROR"},
			{"wss", "", page, "|login:ann", "ERROR"},
			{"wss", "", page, ann, accepted},
		},
	} {
		s := harness.StartOn(t, harness.Machine{Env: []string{`POLYLOG_FIRST_USER=ann:se:c\ret`}}, t.TempDir(), append(flags, option)...)
		for _, l := range logins {
			t.Log(option, l)
			dialWeb(t, l.listener+"://"+s.Address("stomp-"+l.listener), l.host, l.origin, ca.Client(certificate)).Ask("CONNECT"+l.headers, l.want)
		}
		nc, err := tls.Dial("tcp", s.Address("stomps"), ca.Client(certificate))
		check(t, err)
		for _, c := range []*stompclient.Client{
			stompclient.New(t, nc),
			dialWeb(t, "wss://"+s.Address("stomp-wss"), "", "", ca.Client(certificate)),
		} {
			body := strings.Repeat("x", 3<<20)
			c.Ask("CONNECT", accepted)
			c.Send("SEND|destination:q|user-id:ann||" + body)
			c.Ask("SUBSCRIBE|destination:q", "MESSAGE||"+body)
			c.Ask("DISCONNECT|receipt:1", "RECEIPT")
		}
	}
}

// The specification forbids text messages, but released versions have accepted them.
func TestMQTTRefusesTextMessagesIfToldTo(t *testing.T) {
	connect := func(flags ...string) (answer []byte, _ error) {
		s := harness.Start(t, append(flags, harness.WithMQTT)...)
		options := &websocket.DialOptions{Subprotocols: []string{"mqtt"}}
		//nolint:bodyclose // the library closes it
		device, _, err := websocket.Dial(t.Context(), "ws://"+s.Address("mqtt-ws")+"/mqtt", options)
		check(t, err)
		defer device.CloseNow()
		check(t, device.Write(t.Context(), websocket.MessageText, []byte("\x10\x10\x00\x04MQTT\x04\x02\x00\x00\x00\x04pump")))
		_, answer, err = device.Read(t.Context())
		return answer, err
	}
	if answer, err := connect(); string(answer) != "\x20\x02\x00\x00" {
		t.Errorf("by default, the answer is %q, %v", answer, err)
	}
	if answer, err := connect("--mqtt-ws-refuse-text"); websocket.CloseStatus(err) != websocket.StatusUnsupportedData {
		t.Errorf("with the setting, the answer is %q, %v", answer, err)
	}
}

func TestOperatorsSeeEachProtocol(t *testing.T) {
	s := harness.Start(t, harness.WithSTOMP, harness.WithMQTT)
	c := dialWeb(t, "ws://"+s.Address("stomp-ws"), "", "", nil)
	c.Ask("CONNECT|accept-version:1.2", "CONNECTED")
	//nolint:bodyclose // the library closes it
	device, _, err := websocket.Dial(t.Context(), "ws://"+s.Address("mqtt-ws")+"/mqtt", &websocket.DialOptions{Subprotocols: []string{"mqtt"}})
	check(t, err)
	defer device.CloseNow()
	check(t, device.Write(t.Context(), websocket.MessageBinary, []byte("\x10\x10\x00\x04MQTT\x04\x02\x00\x00\x00\x04pump")))
	if kind, answer, err := device.Read(t.Context()); kind != websocket.MessageBinary || string(answer) != "\x20\x02\x00\x00" {
		t.Fatalf("%v %q, %v", kind, answer, err)
	}
	for path, texts := range map[string][]string{
		"/metrics":         {`polylog_connections{protocol="amqp"} 0`, `polylog_connections{protocol="stomp"} 1`, `polylog_connections{protocol="mqtt"} 1`},
		"/connections":     {"Web STOMP 1.2", "pump"},
		"/v1/connections":  {`"client_id"`},
		"/api/connections": {`"Web STOMP 1.2"`, `"client_id":"pump"`},
		"/api/overview":    {`"http/web-stomp"`, `"http/web-mqtt"`, `"stomp"`, `"mqtt"`},
	} {
		r, err := http.Get("http://guest:guest@" + s.Address("http") + path)
		check(t, err)
		body, _ := io.ReadAll(r.Body)
		r.Body.Close()
		for _, text := range texts {
			if !strings.Contains(string(body), text) {
				t.Errorf("%s lacks %s", path, text)
			}
		}
	}
	if out := cli(t, s, "", "env"); !strings.Contains(out, fmt.Sprintf("STOMP_WEBSOCKET_URL='ws://%s/ws'", s.Address("stomp-ws"))) {
		t.Error(out)
	}
	var listed []struct{ Name string }
	check(t, json.Unmarshal([]byte(cli(t, s, "", "connection", "list", "--protocol", "stomp", "-o", "json")), &listed))
	cli(t, s, "", "connection", "close", listed[0].Name)
	c.Expect("ERROR|message:connection_forced")
	_, err = io.ReadAll(c)
	check(t, err) // a normal closure

	out, errs, _ := s.CLIWith([]string{"MQTT_URL=mine"}, "", "run", "--", "sh", "-c", "echo $MQTT_URL $STOMP_URL")
	if !strings.HasPrefix(out, "mine stomp://127.0.0.1:") {
		t.Errorf("polylog run sets %q: %s", out, errs)
	}
}
