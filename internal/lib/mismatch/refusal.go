package mismatch

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"
)

// refusal returns the bytes with which a protocol says no, with the reason if it can carry one. It
// returns nil for a protocol that has no such message.
func refusal(spoken, served Protocol, head []byte, reason string) []byte {
	switch spoken {
	case AMQP:
		return amqpClose(reason)
	case amqp10, otherAMQP: // all versions of AMQP answer with the header of a supported one
		return []byte(amqpHeader)
	case Redis:
		return []byte("-ERR " + reason + "\r\n")
	case HTTP, WebSocket:
		if served == TLS { // clients know this sentence from other servers
			reason = "Client sent an HTTP request to an HTTPS server."
		}
		return httpRefusal(reason)
	case TLS:
		if isHTTP(served) { // HTTPS clients recognise and report an answer in plain HTTP
			return httpRefusal(reason)
		}
	case stream: // the response to PeerProperties: its correlation id, the code "unknown frame", and no properties
		return slices.Concat([]byte{0, 0, 0, 14, 0x80, 0x11, 0, 1}, head[8:12], []byte{0, 0x0d, 0, 0, 0, 0})
	case MQTT: // CONNACK: unacceptable protocol version
		return []byte{0x20, 2, 0, 1}
	case STOMP:
		return []byte("ERROR\nmessage:wrong protocol\n\n" + reason + "\x00")
	default:
	}
	return nil
}

func httpRefusal(reason string) []byte {
	return fmt.Appendf(nil, "HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain\r\nConnection: close\r\nContent-Length: %d\r\n\r\n%s\n", len(reason)+1, reason)
}

// amqpClose returns a frame with connection.close and the code NOT_ALLOWED.
func amqpClose(reason string) []byte {
	const methodFrame, connectionClose, notAllowed, frameEnd = 1, 10<<16 | 50, 530, 0xce
	reason = reason[:min(len(reason), math.MaxUint8)]
	method := binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint32(nil, connectionClose), notAllowed)
	method = append(append(method, byte(len(reason))), reason...)
	method = binary.BigEndian.AppendUint32(method, 0) // no method has caused it
	frame := binary.BigEndian.AppendUint32([]byte{methodFrame, 0, 0}, uint32(len(method)))
	return append(append(frame, method...), frameEnd)
}
