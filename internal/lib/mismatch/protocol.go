package mismatch

import (
	"bytes"
	"encoding/binary"
	"regexp"
)

// Protocol is the name of a wire protocol, as logs and refusals show it.
type Protocol string

// The protocols of listeners. TLS stands for a listener's TLS layer, whatever it carries.
const (
	Kafka     Protocol = "Kafka"
	AMQP      Protocol = "AMQP 0-9-1"
	Redis     Protocol = "Redis"
	MQTT      Protocol = "MQTT"
	STOMP     Protocol = "STOMP"
	HTTP      Protocol = "HTTP"
	WebSocket Protocol = "WebSocket"
	Peer      Protocol = "Polylog's node protocol"
	TLS       Protocol = "TLS"
)

// The protocols that only clients speak.
const (
	amqp10    Protocol = "AMQP 1.0"
	otherAMQP Protocol = "an old version of AMQP"
	stream    Protocol = "RabbitMQ's stream protocol"
	unknown   Protocol = "an unknown protocol"
)

// advice says what a client of each protocol should use.
var advice = map[Protocol]string{
	Kafka:     "connect to the Kafka port (kafka.listen or kafka.tls-listen)",
	AMQP:      "connect to the AMQP port (amqp.listen or amqp.tls-listen)",
	Redis:     "connect to the Redis port (redis.listen or redis.tls-listen)",
	HTTP:      "connect to an HTTP port (http.listen, aws.listen, registry.listen or sql.listen, or their tls-listen)",
	Peer:      "give nodes each other's node port (cluster.listen) in cluster.seeds and cluster.advertise",
	TLS:       "turn TLS off in the client, or connect to its protocol's TLS port (such as kafka.tls-listen)",
	amqp10:    "connect to the AMQP port (amqp.listen or amqp.tls-listen)",
	otherAMQP: "use an AMQP 0-9-1 client at the AMQP port",
	stream:    "the stream protocol is not supported: use a stream queue with an AMQP 0-9-1 client, or a Kafka client",
	MQTT:      "connect to the MQTT port (mqtt.listen or mqtt.tls-listen), which is off by default",
	STOMP:     "connect to the STOMP port (stomp.listen or stomp.tls-listen), which is off by default",
	WebSocket: "connect to a WebSocket port (mqtt.websocket-listen or stomp.websocket-listen, or their websocket-tls-listen), which are off by default",
}

const (
	amqpHeader = "AMQP\x00\x00\x09\x01"
	// tlsHandshake is the first byte that a TLS client sends.
	tlsHandshake = 0x16
	// patternBytes is how much of the first read the patterns examine.
	patternBytes = 2 << 10
)

var (
	// A request line needs its version, because "GET /a" is also an inline command of Redis.
	httpRequest      = regexp.MustCompile(`^[A-Z]{3,7} (?:\*|/\S*|https?://\S+|\S+:\d+) HTTP/[12]\.[01]\r?\n`)
	webSocketUpgrade = regexp.MustCompile(`(?i)\nupgrade: *websocket\r?\n`)
	// Health checks send PING as an inline command.
	redisCommand = regexp.MustCompile(`^(?:\*[1-9][0-9]{0,6}\r\n\$|PING\r?\n)`)
	stompConnect = regexp.MustCompile(`^(?:CONNECT|STOMP)\r?\n[a-z-]+:`)
)

// identify returns the protocol in which a connection can start with head, which is not empty.
func identify(head []byte) Protocol {
	switch head[0] {
	case 0:
		return identifyFrame(head)
	case 0x10: // CONNECT, with a length of one to four bytes before the protocol's name
		if start := head[:min(len(head), 13)]; bytes.Contains(start, []byte("\x00\x04MQTT")) || bytes.Contains(start, []byte("\x00\x06MQIsdp")) {
			return MQTT
		}
	case tlsHandshake:
		return identifyHello(head)
	}
	head = head[:min(len(head), patternBytes)]
	switch {
	case len(head) >= len(amqpHeader) && bytes.HasPrefix(head, []byte("AMQP")):
		return identifyAMQP(head)
	case httpRequest.Match(head):
		if webSocketUpgrade.Match(head) {
			return WebSocket
		}
		return HTTP
	case redisCommand.Match(head):
		return Redis
	case stompConnect.Match(head):
		return STOMP
	}
	return unknown
}

func identifyAMQP(head []byte) Protocol {
	switch {
	case bytes.HasPrefix(head, []byte(amqpHeader)):
		return AMQP
	case string(head[5:8]) == "\x01\x00\x00": // after the id of the layer: AMQP, TLS or SASL
		return amqp10
	}
	return otherAMQP
}

// identifyFrame tells Kafka from RabbitMQ's stream protocol. Both start with a length, a key, a
// version and a correlation id, and the stream protocol's PeerProperties has the key and version
// of Kafka's SaslHandshake:
//
//	offset           12                14                     16
//	PeerProperties   00 00             number of properties   00, of a name's length
//	SaslHandshake    id's length, 0    mechanism's length     its first letter
func identifyFrame(head []byte) Protocol {
	const headerBytes, highestKey, highestVersion = 14, 127, 31
	if len(head) < headerBytes || binary.BigEndian.Uint32(head) < headerBytes-4 ||
		binary.BigEndian.Uint16(head[4:]) > highestKey || binary.BigEndian.Uint16(head[6:]) > highestVersion {
		return unknown
	}
	if len(head) > 16 && string(head[4:8]) == "\x00\x11\x00\x01" && string(head[12:15]) == "\x00\x00\x00" && head[15] > 0 && head[16] == 0 {
		return stream
	}
	return Kafka
}

// identifyHello recognises a ClientHello, and a node by its ALPN name.
func identifyHello(head []byte) Protocol {
	const clientHello = 1
	if len(head) < 6 || head[1] != 3 || head[5] != clientHello {
		return unknown
	}
	for _, name := range [...]string{"\x0cpolylog-peer", "\x0cpolylog-join"} {
		if i := bytes.Index(head, []byte(name)); i > 0 && head[i-1] != 0 { // a host name's length has two bytes
			return Peer
		}
	}
	return TLS
}

// IsAMQP10 reports whether a connection starts with a complete header of AMQP 1.0.
func IsAMQP10(head []byte) bool {
	return len(head) >= len(amqpHeader) && bytes.HasPrefix(head, []byte("AMQP")) && identifyAMQP(head) == amqp10
}
