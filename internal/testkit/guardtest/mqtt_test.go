package guardtest

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"io"
	"net"
	"regexp"
	"strings"
	"testing/iotest"

	"github.com/polylog-mq/polylog/internal/broker/mqttstore"
	"github.com/polylog-mq/polylog/internal/protocol/mqtt/wire"
	"github.com/polylog-mq/polylog/internal/testkit/mqttpackets"
)

var mqttProtocol = protocol{
	name: "mqtt", operations: mqttOperations, answer: mqttAnswer,
	logIn: func(n *node, c net.Conn, user string) {
		if answer := mqttLogIn(c, user, password); !strings.HasPrefix(answer, mqttConnected) {
			n.t.Fatalf("logging in to MQTT: %q", answer)
		}
	},
	refusal: regexp.MustCompile(`^\w+ 0x87 `),
	// These affect only the client's own session, or are not a client's to send. See also TestMQTTSessionsOfOtherUsers.
	open: regexp.MustCompile(`^(CONNECT|UNSUBSCRIBE|DISCONNECT|AUTH|\w+ACK|PUB(REC|REL|COMP)|PING\w+)$`),
}

// What mqttAnswer reports for a login and for a stored message.
const (
	mqttConnected = "CONNACK 0x00"
	mqttStored    = "PUBACK 0x00"
)

var (
	mqttPing   = []byte{byte(wire.TypePingreq) << 4, 0}
	mqttClosed = regexp.MustCompile(`^DISCONNECT 0x(87|98) `)
)

// mqttSession returns the CONNECT of a persistent session.
func mqttSession(user, id string) *wire.Connect {
	return &wire.Connect{
		Version: wire.V5, User: []byte(user), Password: []byte(password), ClientID: []byte(id),
		Properties: wire.Properties(nil).AppendNumber(wire.SessionExpiry, 3600),
	}
}

// mqttLogIn resumes the session that is named like the user. Users with several connections get new sessions.
func mqttLogIn(c net.Conn, user, password string) string {
	m := mqttSession(user, user)
	m.Password = []byte(password)
	if user == root || user == "guest" {
		m.ClientID = nil
	}
	return mqttAsk(c, mqttpackets.Connect(m))
}

func mqttAsk(c net.Conn, request []byte) string {
	_, _ = c.Write(request)
	return mqttAnswer(c, nil)
}

// mqttAnswer returns the next packet's type, reason code and bytes.
func mqttAnswer(c net.Conn, _ []byte) string {
	head := bufio.NewReader(iotest.OneByteReader(c)) // so that it does not read ahead
	first, _ := head.ReadByte()
	size, err := binary.ReadUvarint(head)
	body := make([]byte, size+3) // an omitted reason is 0
	if _, cut := io.ReadFull(c, body[:size]); err != nil || cut != nil {
		return ""
	}
	t := wire.Type(first >> 4)
	reason := map[wire.Type]uint64{wire.TypeConnack: 1, wire.TypePuback: 2, wire.TypeSuback: size - 1, wire.TypeUnsuback: size - 1}[t]
	return fmt.Sprintf("%s 0x%02x %s", t, body[reason], body[:size])
}

func mqttPublish(topic, payload string, retain bool) []byte {
	return (&wire.Publish{QoS: 1, ID: 1, Retain: retain, Topic: []byte(topic), Payload: []byte(payload)}).Append(nil, wire.V5)
}

func mqttSubscribe(filter string) []byte { return mqttpackets.Subscribe(wire.V5, filter, 1, nil) }

// publishMQTT binds an object to a topic of its own, and publishes there.
func (n *node) publishMQTT(target string, body []byte, retain bool) string {
	key := hex.EncodeToString([]byte(target))
	n.acknowledged(n.askHTTP("POST /api/bindings/%2F/e/amq.topic/q/"+target, `{"routing_key":"`+key+`"}`), "201 ")
	answer := n.ask(&mqttProtocol, n.connect(&mqttProtocol, root), mqttPublish(key, string(body), retain))
	if retained := n.retainedOn(key) != ""; retain && retained != strings.HasPrefix(answer, mqttStored) {
		n.t.Errorf("%s: retained %t after %q", target, retained, answer)
	}
	return answer
}

// mqttOperations returns every type of packet.
func mqttOperations(*node, string) (all []operation) {
	var many wire.Properties
	for i := range longList {
		many = many.Append(wire.Property{ID: wire.UserProperty, Name: fmt.Append(nil, i)})
	}
	add := func(name string, build func(topic string, p wire.Properties) []byte) {
		plain := build("t", nil)
		all = append(all, operation{
			name: name, plain: plain, unfinished: append(binary.AppendUvarint(bytes.Clone(plain[:1]), 15<<20), make([]byte, 5000)...),
			oversized: map[string][]byte{"topic": build(strings.Repeat("x", longText), nil), "properties": build("t", many)},
		})
	}
	for variant, m := range map[string]wire.Publish{"": {QoS: 1, ID: 1}, ", retained": {QoS: 1, ID: 1, Retain: true}, ", QoS 0": {}} {
		add("PUBLISH"+variant, func(topic string, p wire.Properties) []byte {
			m.Topic, m.Properties = []byte(topic), p
			if m.QoS == 0 {
				return append(m.Append(nil, wire.V5), mqttPing...)
			}
			return m.Append(nil, wire.V5)
		})
	}
	for variant, prefix := range map[string]string{"": "", ", shared": "$share/g/"} {
		add("SUBSCRIBE"+variant, func(topic string, p wire.Properties) []byte {
			return mqttpackets.Subscribe(wire.V5, prefix+topic, 1, p)
		})
	}
	add("UNSUBSCRIBE", func(topic string, _ wire.Properties) []byte { return mqttpackets.Unsubscribe(wire.V5, topic) })
	for t := wire.TypeConnect; t < 16; t++ {
		if t != wire.TypePublish && t != wire.TypeSubscribe && t != wire.TypeUnsubscribe {
			add(t.String(), func(_ string, p wire.Properties) []byte {
				return append((&wire.Control{ID: 1, Reason: wire.Unspecified, Properties: p}).Append(nil, t, wire.V5), mqttPing...)
			})
		}
	}
	return all
}

// sessionQueue returns the queue that mqttLogIn resumes.
func sessionQueue(qos byte) []func(string) named {
	return []func(string) named{func(user string) named { return namedQueue(mqttstore.QueueName(user, qos)) }}
}

func waitInSession(_ *node, c net.Conn, _ string, _ named) func() string {
	return func() string { return mqttAnswer(c, nil) }
}

// mqttStep sends packets on a new connection, of which the last is under test.
func (d *dialogue) mqttStep(packets []string) pending {
	session := mqttSession("", "")
	session.Password = nil
	requests := map[string][]byte{
		"CONNECT": mqttpackets.Connect(session), "PUBLISH": mqttPublish(d.name, "m", false),
		"retain": mqttPublish(d.name, "m", true), "clear": mqttPublish(d.name, "", true),
		"SUBSCRIBE": mqttSubscribe(d.name), "share": mqttSubscribe("$share/g/" + d.name), "UNSUBSCRIBE": mqttpackets.Unsubscribe(wire.V5, d.name),
	}
	c, last := d.connect(&mqttProtocol, ""), len(packets)-1
	for _, name := range packets[:last] {
		mqttAsk(c, requests[name])
	}
	return pending{conn: c, request: requests[packets[last]], confirmed: func(c net.Conn) (string, bool) {
		answer := mqttAnswer(c, nil)
		return answer, regexp.MustCompile(`^\w+ACK 0x[01]`).MatchString(answer)
	}}
}
