package guardtest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
)

// A topic permission covers every key by which a message is routed, however a client names the key.
func TestTopicPermissionsCoverEveryRoutingKey(t *testing.T) {
	t.Parallel()
	const user, own = "pump7", "plant.pump7.heat"
	n := start(t)
	n.define("PUT /v1/users/"+user, `{"password":%q,"tags":["management"]}`, password)
	n.grantMQTT(user, mqttRights{anything, anything, anything, `^plant\.pump7\.`})
	overAMQP := func(header string, before, after []byte) func(string) bool {
		return func(key string) bool {
			return n.amqpRefusal(user, before, amqpPublish("amq.topic", own, header, key), after) == ""
		}
	}
	overHTTP := func(header string) func(string) bool {
		return func(key string) bool {
			return n.publishAs(user, "amq.topic", own, fmt.Sprintf(`%q:[%q,%q]`, header, own, key), "m")
		}
	}
	overAMQP10 := func(address string, to []byte) func(string) bool {
		return func(key string) bool {
			request := amqp10Publish(address, nil, amqp10CC(own, key), to)
			return strings.Contains(n.ask(&amqp10Protocol, n.connect(&amqp10Protocol, user), request), amqp10Accepted)
		}
	}
	ways := []struct {
		name    string
		publish func(key string) (accepted bool)
	}{
		{"CC", overAMQP("CC", nil, nil)},
		{"BCC", overAMQP("BCC", nil, nil)},
		{"CC after a permitted message", overAMQP("CC", amqpPublish("amq.topic", own), nil)},
		{"CC in a transaction", overAMQP("CC", amqpMethods(&wire.TxSelect{}), amqpMethods(&wire.TxCommit{}))},
		{"x-cc on a link", overAMQP10("/exchanges/amq.topic/"+own, nil)},
		{"x-cc on an anonymous link", overAMQP10("", amqp10To("/exchanges/amq.topic/"+own))},
		{"CC through the management API", overHTTP("CC")},
		{"BCC through the management API", overHTTP("BCC")},
	}
	for i, way := range ways {
		permitted, forbidden := fmt.Sprint("plant.pump7.cmd", i), fmt.Sprint("plant.pump8.cmd", i)
		for _, name := range []string{permitted, forbidden} {
			namedQueue(name).create(n)
			n.acknowledged(n.askHTTP("POST /api/bindings/%2F/e/amq.topic/q/"+name, `{"routing_key":"`+name+`"}`), "201 ")
		}
		if way.publish(forbidden) {
			t.Errorf("%s: a key that the topic permission excludes is accepted", way.name)
		}
		if !way.publish(permitted) {
			t.Errorf("%s: a permitted key is refused", way.name)
		}
		n.until("the permitted message is stored", func() bool { return n.recordsIn(permitted) == 1 })
		if n.recordsIn(forbidden) != 0 {
			t.Errorf("%s: the message has reached another device's queue", way.name)
		}
	}
	const malformed = `{"routing_key":"` + own + `","payload":"m","payload_encoding":"string","properties":{"headers":{"CC":[1]}}}`
	if answer := n.as(user, "POST /api/exchanges/%2F/amq.topic/publish", malformed); !strings.Contains(answer, "unacceptable_type") {
		t.Errorf("a CC entry that is no key must be refused as malformed: %q", answer)
	}
}
