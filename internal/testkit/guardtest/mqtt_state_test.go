package guardtest

import (
	"net"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/protocol/mqtt/wire"
	"github.com/polylog-mq/polylog/internal/testkit/mqttpackets"
)

const nothing = "^$"

var (
	noMQTTRights   = mqttRights{nothing, nothing, nothing, anything}
	mqttPublisher  = mqttRights{nothing, onlyExchange, nothing, `^{client_id}$`}
	mqttSubscriber = mqttRights{onlyQueues, onlyQueues, anything, anything}
)

// visitMQTT connects with a persistent session, and ends the connection abnormally. will is the topic of a delayed
// will, or "". It reports whether the session was resumed.
func (n *node) visitMQTT(user, id, will string) (present bool) {
	n.t.Helper()
	m, c := mqttSession(user, id), mqttpackets.Dial(n.t, n.Address("mqtt", false), wire.V5)
	m.HasWill = will != ""
	delay := wire.Properties(nil).AppendNumber(wire.WillDelay, 3600)
	m.Will = wire.Publish{Topic: []byte(will), Payload: make([]byte, 60_000), Properties: delay}
	answer := c.Ask(mqttpackets.Connect(m))
	if answer.Type != wire.TypeConnack || answer.Reason != wire.Success {
		n.t.Fatalf("%s as %s: %s %#x", user, id, answer.Type, answer.Reason)
	}
	c.Ask((&wire.Control{Reason: wire.Unspecified}).Append(nil, wire.TypeDisconnect, wire.V5)) // waits until the server closes
	return answer.Present
}

func (n *node) itemBytes() int64 {
	used, _ := n.Broker().Items.ItemMemory()
	return used
}

func TestMQTTStateNeedsRights(t *testing.T) {
	t.Parallel()
	n := start(t)
	for user, x := range map[string]struct {
		mqttRights
		will                    string
		keepsSession, keepsWill bool
	}{
		"no-rights":   {noMQTTRights, "no-rights", false, false},
		"other-names": {mqttRights{anything, onlyQueues, onlyQueues, anything}, "other-names", false, false},
		"subscriber":  {mqttSubscriber, "subscriber", true, false},
		"other-topic": {mqttPublisher, "forbidden", true, false},
		"publisher":   {mqttPublisher, "publisher", true, true},
	} {
		n.grantMQTT(user, x.mqttRights)
		n.visitMQTT(user, user, x.will)
		if used := n.itemBytes(); (used > 0) != x.keepsSession || (used > 60_000) != x.keepsWill {
			t.Errorf("%s occupies %d bytes", user, used)
		}
		if present := n.visitMQTT(user, user, x.will); present != x.keepsSession {
			t.Errorf("%s: session present: %t", user, present)
		}
		n.define("DELETE /v1/users/"+user, "")
		n.eventually("the state of "+user+" is freed", func() bool { return n.itemBytes() == 0 })
	}
	if log := n.auditLog(); !strings.Contains(log, "access to topic 'forbidden'") {
		t.Errorf("the dropped will is not audited: %s", log)
	}
}

func TestAnEmptyMQTTSessionKeepsNobodyOut(t *testing.T) {
	t.Parallel()
	n := start(t)
	n.grantMQTT("device", mqttPublisher)
	for user, rights := range map[string]mqttRights{"no-rights": noMQTTRights, "publisher": mqttPublisher} {
		n.grantMQTT(user, rights)
		id := "visited-by-" + user
		n.visitMQTT(user, id, "forbidden")
		if first, second := n.visitMQTT("device", id, ""), n.visitMQTT("device", id, ""); first || !second {
			t.Errorf("after %s, session present: %t, then %t", user, first, second)
		}
	}
}

// One message needs space, and the other replaces one of its size, but has a subscriber.
func TestARetainedMessageWaitsDuringAnAlarm(t *testing.T) {
	n := start(t)
	publishers := map[string]*net.TCPConn{"new": n.connect(&mqttProtocol, root), "replaced": n.connect(&mqttProtocol, root)}
	n.acknowledged(n.askHTTP("POST /api/bindings/%2F/e/amq.topic/q/"+topic, `{"routing_key":"replaced"}`), "201 ")
	n.ask(&mqttProtocol, n.connect(&mqttProtocol, root), mqttPublish("replaced", "old", true))
	setLimit := func(limit string) {
		if err := n.Set("memory.refuse-above", limit); err != nil {
			t.Fatal(err)
		}
	}
	setLimit("1MiB")
	n.until("the alarm is seen", func() bool { return strings.HasPrefix(n.askRedis("XADD "+topic+" * a b"), "-OOM") })
	for name, c := range publishers {
		if _, err := c.Write(mqttPublish(name, "now", true)); err != nil {
			t.Fatal(err)
		}
	}
	n.until("the publishers are blocked", func() bool {
		return strings.Count(n.askHTTP("GET /api/connections", ""), `"state":"blocked"`) == len(publishers)
	})
	if got := n.retainedOn("replaced"); strings.Contains(got, "now") {
		t.Errorf("%q is retained before it can be routed", got)
	}
	setLimit("4GiB")
	for name, c := range publishers {
		if answer := mqttAnswer(c, nil); !strings.HasPrefix(answer, "PUBACK") || !strings.Contains(n.retainedOn(name), "now") {
			t.Errorf("%s: the answer is %q", name, answer)
		}
	}
}
