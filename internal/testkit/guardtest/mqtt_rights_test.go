package guardtest

import (
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker/mqttstore"
	"github.com/polylog-mq/polylog/internal/protocol/mqtt/wire"
	"github.com/polylog-mq/polylog/internal/testkit/mqttpackets"
)

const (
	mqttGranted = "SUBACK 0x01"
	// Patterns of permissions.
	anything     = ".*"
	onlyExchange = "^amq"
	onlyQueues   = "^mqtt"
)

// mqttRights are a user's permission, and its topic permission for both directions.
type mqttRights struct{ configure, write, read, topics string }

var allMQTTRights = mqttRights{anything, anything, anything, anything}

func (n *node) grantMQTT(user string, r mqttRights) {
	if n.Broker().Metadata.User(user) == nil {
		n.define("PUT /v1/users/"+user, `{"password":%q}`, password)
	}
	n.define("PUT /v1/users/"+user+"/permission", `{"configure":%q,"write":%q,"read":%q}`, r.configure, r.write, r.read)
	n.acknowledged(n.askHTTP("PUT /api/topic-permissions/%2F/"+user,
		fmt.Sprintf(`{"exchange":"amq.topic","write":%q,"read":%[1]q}`, r.topics))[:3], "20")
}

// wantMQTT sends a packet, which may be nil, and checks how the next answer starts.
func (n *node) wantMQTT(what string, c net.Conn, packet []byte, want string) {
	n.t.Helper()

	if answer := mqttAsk(c, packet); !strings.HasPrefix(answer, want) {
		n.t.Errorf("%s: got %q, want %s", what, answer, want)
	}
}

func (n *node) openMQTT(m *wire.Connect, filters ...string) net.Conn {
	n.t.Helper()
	c := n.connect(&mqttProtocol, "")
	n.wantMQTT(string(m.User), c, mqttpackets.Connect(m), mqttConnected)
	for _, filter := range filters {
		n.wantMQTT(filter, c, mqttSubscribe(filter), mqttGranted)
	}
	return c
}

// retainedOn returns a topic's retained message, or "".
func (n *node) retainedOn(topic string) (payload string) {
	n.await(func(done func(error)) {
		n.Broker().MQTT.FindRetained("/", topic, "", func(page []mqttstore.Retained, _ string, err error) {
			if len(page) > 0 {
				payload = string(page[0].Payload)
			}
			done(err)
		})
	})
	return payload
}

func TestMQTTSubscriptionsNeedEveryRight(t *testing.T) {
	t.Parallel()
	n := start(t)
	owner := n.openMQTT(mqttSession(root, ""))
	n.wantMQTT("retaining", owner, mqttPublish("t", confidential, true), "PUBACK 0x10")
	n.wantMQTT("sharing", owner, mqttSubscribe("$share/existing/t"), mqttGranted)
	for user, rights := range map[string]mqttRights{
		"no-configure": {onlyExchange, anything, anything, anything},
		"no-write":     {anything, onlyExchange, anything, anything},
		"no-read":      {anything, anything, onlyExchange, anything},
		"no-exchange":  {anything, anything, onlyQueues, anything},
		"no-topic":     {anything, anything, anything, "^other$"},
	} {
		n.grantMQTT(user, rights)
		c := n.connect(&mqttProtocol, user)
		for _, filter := range []string{"t", "+", "#", "$share/new/t", "$share/existing/t"} {
			n.wantMQTT(user+" on "+filter, c, mqttSubscribe(filter), "SUBACK 0x87")
		}
		n.wantMQTT(user, c, mqttPing, "PINGRESP") // and no retained message
		if n.Broker().Queue("", mqttstore.QueueName(user, 1)) != nil || n.Broker().Queue("", "mqtt-share-new/t") != nil {
			t.Errorf("%s has left a queue behind", user)
		}
	}
	n.grantMQTT("ann", mqttRights{onlyQueues, onlyQueues, anything, "^t$"})
	n.wantMQTT("with just these rights", n.openMQTT(mqttSession("ann", ""), "t"), nil, "PUBLISH")
}

func TestMQTTPublishersLoseTheirRights(t *testing.T) {
	t.Parallel()
	n := start(t)
	for user, rights := range map[string]mqttRights{
		"no-exchange": {anything, onlyQueues, anything, anything},
		"no-topic":    {anything, anything, anything, "^other$"},
	} {
		n.grantMQTT(user, allMQTTRights)
		c := n.connect(&mqttProtocol, user)
		n.wantMQTT(user, c, mqttPublish(user, "kept", true), "PUBACK 0x10")
		n.grantMQTT(user, rights)
		for _, packet := range [][]byte{mqttPublish(user, "m", false), mqttPublish(user, "m", true), mqttPublish(user, "", true)} {
			n.wantMQTT(user, c, packet, "PUBACK 0x87")
			if n.retainedOn(user) != "kept" {
				t.Errorf("%s has changed the retained message", user)
			}
		}
	}
}

// With a Receive Maximum of 1, the second retained message waits for a PUBACK.
func TestWithdrawnRightsStopRetainedMessages(t *testing.T) {
	t.Parallel()
	n := start(t)
	for _, topic := range []string{"a", "b"} {
		n.ask(&mqttProtocol, n.connect(&mqttProtocol, root), mqttPublish(topic, confidential, true))
	}
	n.grantMQTT("ann", allMQTTRights)
	m, c := mqttSession("ann", ""), mqttpackets.Dial(t, n.Address("mqtt", false), wire.V5)
	m.Properties = m.Properties.AppendNumber(wire.ReceiveMaximum, 1)
	c.Ask(mqttpackets.Connect(m))
	c.Ask(mqttSubscribe("#"))
	ack := wire.Control{ID: c.Next().ID}
	n.grantMQTT("ann", mqttRights{anything, anything, "^$", anything})
	if got := c.Ask(ack.Append(nil, wire.TypePuback, wire.V5)); ack.ID == 0 || got.Type == wire.TypePublish {
		t.Errorf("after message %d and the loss of the right: %s %q", ack.ID, got.Type, got.Payload)
	}
}

func TestMQTTWillsNeedTheRightWhenTheyAreDue(t *testing.T) {
	t.Parallel()
	n := start(t)
	n.acknowledged(n.askHTTP("POST /api/bindings/%2F/e/amq.topic/q/"+queue, `{"routing_key":"#"}`), "201 ")
	remove := func(user string) { n.define("DELETE /v1/users/"+user, "") }
	for name, change := range map[string]func(user string){
		"unchanged":   func(string) {},
		"no-exchange": func(user string) { n.grantMQTT(user, mqttRights{anything, onlyQueues, anything, anything}) },
		"no-topic":    func(user string) { n.grantMQTT(user, mqttRights{anything, anything, anything, "^other$"}) },
		"deleted":     remove,
		"namesake":    func(user string) { remove(user); n.grantMQTT(user, allMQTTRights) },
	} {
		for _, delay := range []uint32{0, 3000} {
			user, before := fmt.Sprint(name, delay), n.recordsIn(queue)
			n.grantMQTT(user, mqttRights{anything, anything, anything, "^{client_id}$"})
			m := mqttSession(user, user)
			m.HasWill = true
			m.Will = wire.Publish{
				Topic:      m.ClientID,
				Payload:    []byte("lost"),
				Retain:     true,
				Properties: wire.Properties(nil).AppendNumber(wire.WillDelay, delay),
			}
			if c := n.openMQTT(m); delay > 0 {
				mqttAsk(c, (&wire.Control{Reason: wire.Unspecified}).Append(nil, wire.TypeDisconnect, wire.V5))
			}
			change(user)
			successor := mqttSession(root, user)
			successor.CleanStart = true // makes the will due before CONNACK
			n.openMQTT(successor)
			if routed, retained := n.recordsIn(queue) > before, n.retainedOn(user) != ""; routed != (name == "unchanged") || retained != routed {
				t.Errorf("%s, delay %d: routed %t, retained %t", name, delay, routed, retained)
			}
		}
	}
}

// A refused CONNECT must not disturb the session's owner.
func TestMQTTSessionsOfOtherUsers(t *testing.T) {
	t.Parallel()
	n := start(t)
	noConfigure, noRead := mqttRights{onlyExchange, anything, anything, anything}, mqttRights{anything, anything, onlyExchange, anything}
	noTopic, resume := mqttRights{anything, anything, anything, "^other$"}, func(*wire.Connect) {}
	for user, x := range map[string]struct {
		mqttRights
		share  string
		adjust func(*wire.Connect)
	}{
		"no-read":      {noRead, "", resume},
		"no-exchange":  {mqttRights{anything, anything, onlyQueues, anything}, "", resume},
		"no-topic":     {noTopic, "", resume},
		"no-configure": {noConfigure, "", resume},
		"no-own-queue": {noConfigure, "$share/g/", resume},
		"clean-start":  {noConfigure, "", func(m *wire.Connect) { m.CleanStart = true }},
		"no-expiry":    {noConfigure, "", func(m *wire.Connect) { m.Properties = nil }},
	} {
		n.grantMQTT(user, x.mqttRights)
		owner, m := n.openMQTT(mqttSession(root, user), x.share+user), mqttSession(user, user)
		x.adjust(m)
		n.wantMQTT(user, n.connect(&mqttProtocol, ""), mqttpackets.Connect(m), "CONNACK 0x87")
		n.wantMQTT(user, n.connect(&mqttProtocol, root), mqttPublish(user, confidential, false), mqttStored)
		n.wantMQTT("the owner after "+user, owner, nil, "PUBLISH")
	}

	// These users could discard the session, so they may displace its owner, but they get none of its messages.
	for _, user := range []string{"no-read", "no-exchange", "no-topic"} {
		n.openMQTT(mqttSession(root, "member"), "$share/g/t")
		n.wantMQTT(user+", shared", n.connect(&mqttProtocol, ""), mqttpackets.Connect(mqttSession(user, "member")), "CONNACK 0x87")
	}
}

func TestMQTTClientIDInTopicPermissions(t *testing.T) {
	t.Parallel()
	n := start(t)
	n.grantMQTT("fleet", mqttRights{anything, anything, anything, `^d\.{client_id}(\.|$)`})
	for _, x := range []struct {
		id, topic string
		allowed   bool
	}{
		{"a", "d/a/x", true},
		{"a", "d/a/#", true},
		{"a.b", "d/a.b/x", true},
		{"a.*", "d/a.*/x", true},
		{"b", "d/a/x", false},
		{"a", "d/+/x", false},
		{"a.b", "d/a/b", false},
		{"a.*", "d/abc/x", false},
		{"a.*", "d/a/+", false},
		{"#", "d/#", false},
		{"+", "d/+/x", false},
		{"*", "d/+/x", false},
		{"x|", "d/a/x", false},
		{"", "d//x", false},
	} {
		m := mqttSession("fleet", x.id)
		m.CleanStart = true
		c, packets := n.openMQTT(m), [][]byte{mqttPublish(x.topic, "m", false), mqttSubscribe(x.topic)}
		if !wire.IsTopic([]byte(x.topic)) {
			packets = packets[1:]
		}
		for _, packet := range packets {
			if answer := mqttAsk(c, packet); mqttProtocol.refusal.MatchString(answer) == x.allowed {
				t.Errorf("client %q on %s: %q", x.id, x.topic, answer)
			}
		}
	}
}

func TestCleanStartSparesTopicsAndStreams(t *testing.T) {
	t.Parallel()
	n, m := start(t), mqttSession(root, "d")
	log, stream := mqttstore.QueueName("d", 0), mqttstore.QueueName("d", 1)
	n.createTopic(log, 1)
	n.define("PUT /v1/queues/"+stream, `{"durable":true,"arguments":{"x-queue-type":"stream"}}`)
	m.CleanStart = true
	n.openMQTT(m)
	if n.Broker().Metadata.Topic(log) == nil || n.Broker().Metadata.Topic(stream) == nil {
		t.Error("an object that is only named like a session's queue was deleted")
	}
}
