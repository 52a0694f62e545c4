package pubsub

import (
	"encoding/binary"
	"math"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
)

// This file encodes the messages between nodes; see docs/format/pubsub.md.

const (
	// stream is the transport's stream for this package, which takes turns with those of the shards.
	stream = math.MaxUint32 - 1
	// headerSize is the kind of a peer message and its sequence number.
	headerSize = 9
)

// The kinds of peer messages.
const (
	msgBatch byte = 48 + iota // operations
	msgAck                    // the batch with this sequence number and all before it were handled
)

// The operations of a batch.
const (
	opMessage  byte = 1 + iota // a published message
	opCount                    // the sender's number of subscribers of a key
	opTable                    // the opCounts that follow in this batch are all of the sender's
	opAskTable                 // asks for an opTable
	opLost                     // the sender has dropped a message of a channel
	opLostAny                  // the sender has dropped messages of channels that it does not name
	opHello                    // the sender's incarnation, its previous one, and its uptime
	opLeave                    // the sender is stopping, and has delivered or reported every message
	opStopped                  // an incarnation of a third node has stopped publishing, and how long ago
)

// IsPeerMessage reports whether a message from another node is for Hub.Received.
func IsPeerMessage(body []byte) bool {
	return len(body) > 0 && (body[0] == msgBatch || body[0] == msgAck)
}

// newPeerMessage returns a message without a sequence number, with room for size more bytes.
func newPeerMessage(kind byte, size int) []byte {
	b := make([]byte, headerSize, headerSize+size)
	b[0] = kind
	return b
}

func setSequence(message []byte, n uint64) { binary.LittleEndian.PutUint64(message[1:], n) }

func sequenceOf(message []byte) uint64 { return binary.LittleEndian.Uint64(message[1:]) }

func appendKey(dst []byte, op byte, k key) []byte {
	return codec.AppendBytes(codec.AppendBytes(append(dst, op, byte(k.kind)), k.tenant), k.name)
}

func appendCount(dst []byte, k key, n int) []byte {
	return codec.AppendUvarint(appendKey(dst, opCount, k), uint(n))
}

func appendHello(dst []byte, incarnation, previous uint64, uptime time.Duration) []byte {
	dst = codec.AppendUvarint(append(dst, opHello), incarnation)
	return codec.AppendUvarint(codec.AppendUvarint(dst, previous), uint64(uptime))
}

func appendStopped(dst []byte, node record.NodeID, incarnation uint64, age time.Duration) []byte {
	dst = codec.AppendUvarint(append(dst, opStopped), uint64(node))
	return codec.AppendUvarint(codec.AppendUvarint(dst, incarnation), uint64(age))
}

func appendMessage(dst []byte, m *Message) []byte {
	return codec.AppendBytes(appendKey(dst, opMessage, m.key()), m.Payload)
}

// operation is a decoded operation. Its payload aliases the batch.
type operation struct {
	op      byte
	key     key
	count   int
	payload []byte
	why     Reason

	node                  record.NodeID
	incarnation, previous uint64
	age                   time.Duration // of the start in opHello, and of the stop in opStopped
}

func readOperation(r *codec.Reader) (x operation) {
	x.op = r.Byte()
	switch x.op {
	case opTable, opAskTable, opLeave:
		return x
	case opLostAny:
		x.why = readReason(r)
		return x
	case opHello:
		x.incarnation, x.previous = r.Uvarint(math.MaxUint64), r.Uvarint(math.MaxUint64)
		x.age = time.Duration(r.Uvarint(math.MaxInt64))
		return x
	case opStopped:
		x.node, x.incarnation = record.NodeID(r.Uvarint(math.MaxUint64)), r.Uvarint(math.MaxUint64)
		x.age = time.Duration(r.Uvarint(math.MaxInt64))
		return x
	case opMessage, opCount, opLost:
	default:
		r.Fail("an operation of kind %d", x.op)
	}
	x.key.kind = Kind(r.Byte())
	if x.key.kind >= numKinds || x.key.kind == Pattern && x.op != opCount {
		r.Fail("a name of kind %d in operation %d", x.key.kind, x.op)
	}
	x.key.tenant, x.key.name = r.String(math.MaxInt32), r.String(maxChannel)
	switch x.op {
	case opMessage:
		x.payload = r.Bytes(math.MaxInt32)
	case opLost:
		x.why = readReason(r)
	case opCount:
		x.count = int(r.Uvarint(math.MaxInt32))
	}
	return x
}

func readReason(r *codec.Reader) Reason {
	why := Reason(r.Byte())
	if why != NodeSlow && why != NodeDisconnected {
		r.Fail("a loss for reason %d", why)
	}
	return why
}
