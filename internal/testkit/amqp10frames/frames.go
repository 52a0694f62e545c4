package amqp10frames

import (
	"encoding/binary"
	"fmt"
	"io"
	"math"

	"github.com/polylog-mq/polylog/internal/protocol/amqp10/wire"
)

const (
	// MaxFrame is the largest frame that the server accepts, in bytes.
	MaxFrame = 128 << 10
	// OpenWindow is a session window that never closes.
	OpenWindow = math.MaxInt32
)

// Encode returns the frames of performatives.
func Encode(all ...wire.Performative) (b []byte) {
	for _, p := range all {
		b = p.Append(b, 0)
	}
	return b
}

// Login authenticates with PLAIN, opens the connection and begins the session.
func Login(user, password string) []byte {
	return LoginWith(&wire.SASLInit{Mechanism: "PLAIN", InitialResponse: []byte("\x00" + user + "\x00" + password)})
}

// LoginWith is Login with any mechanism.
func LoginWith(m *wire.SASLInit) []byte {
	b := append(m.Append([]byte(wire.HeaderSASL), 0), wire.HeaderAMQP...)
	return append(b, Encode(&wire.Open{ContainerID: "test"}, &wire.Begin{IncomingWindow: OpenWindow, OutgoingWindow: OpenWindow})...)
}

// The handles of the session's two links.
const (
	senderHandle = iota
	receiverHandle
)

// Sender attaches the sending link. The address "" lets each message name its own.
func Sender(address string) *wire.Attach {
	return &wire.Attach{
		Name: "link", Handle: senderHandle, Role: wire.Sender, InitialDeliveryCount: wire.Some[uint32](0),
		Target: &wire.Target{Address: wire.Optional[string]{Value: address, Set: address != ""}},
	}
}

// Receiver attaches the receiving link.
func Receiver(address string) *wire.Attach {
	return &wire.Attach{Name: "link", Handle: receiverHandle, Role: wire.Receiver, Source: &wire.Source{Address: wire.Some(address)}}
}

// Credit lets the receiving link's delivery count reach limit.
func Credit(limit uint32) *wire.Flow {
	return &wire.Flow{
		NextIncomingID: wire.Some[uint32](0), IncomingWindow: OpenWindow, OutgoingWindow: OpenWindow,
		Handle: wire.Some[uint32](receiverHandle), DeliveryCount: wire.Some[uint32](0), LinkCredit: wire.Some(limit),
	}
}

// Drain is Credit that the server must use up.
func Drain(limit uint32) *wire.Flow {
	m := Credit(limit)
	m.Drain = true
	return m
}

// Transfer returns the frames of the sending link's first message, unsettled.
func Transfer(message []byte) (b []byte) {
	m := wire.Transfer{Handle: senderHandle, DeliveryID: wire.Some[uint32](0), DeliveryTag: []byte{0}}
	for len(message) > 0 {
		var n int
		b, n = m.AppendHead(b, 0, len(message), MaxFrame)
		b, message = append(b, message[:n]...), message[n:]
	}
	return b
}

// Read returns the server's next frame. It skips protocol headers, and reads no byte beyond the frame.
func Read(r io.Reader) (wire.Frame, error) {
	b := []byte(wire.HeaderAMQP) // as long as a frame's header
	for string(b) == wire.HeaderAMQP || string(b) == wire.HeaderSASL {
		if _, err := io.ReadFull(r, b); err != nil {
			return wire.Frame{}, fmt.Errorf("read a frame's header: %w", err)
		}
	}
	size := int(binary.BigEndian.Uint32(b))
	if size < len(b) || size > MaxFrame {
		return wire.Frame{}, fmt.Errorf("invalid frame header %q", b)
	}
	whole := make([]byte, size)
	if _, err := io.ReadFull(r, whole[copy(whole, b):]); err != nil {
		return wire.Frame{}, fmt.Errorf("read a frame: %w", err)
	}
	f, _, _, err := wire.ParseFrame(whole, MaxFrame)
	return f, err
}
