package wire

import (
	"encoding/binary"
	"fmt"

	"github.com/polylog-mq/polylog/internal/lib/amqpdata"
)

// Per-message methods have concrete, allocation-free functions: through the Method
// interface the coder would escape to the heap.

// Parse is like the package's Parse, but does not allocate.
func (m *BasicPublish) Parse(args []byte) error {
	c := amqpdata.Reader(args)
	m.walk(&c)
	return end(&c, IDBasicPublish)
}

// Append is AppendMethod without an allocation.
func (m *BasicPublish) Append(b []byte, channel uint16) []byte {
	c := beginMethod(b, channel, IDBasicPublish)
	m.walk(&c)
	return endFrame(c.Written(), len(b))
}

// Parse is like the package's Parse, but does not allocate.
func (m *BasicDeliver) Parse(args []byte) error {
	c := amqpdata.Reader(args)
	m.walk(&c)
	return end(&c, IDBasicDeliver)
}

// Parse is like the package's Parse, but does not allocate.
func (m *BasicAck) Parse(args []byte) error {
	c := amqpdata.Reader(args)
	m.walk(&c)
	return end(&c, IDBasicAck)
}

// Append is AppendMethod without an allocation.
func (m *BasicAck) Append(b []byte, channel uint16) []byte {
	c := beginMethod(b, channel, IDBasicAck)
	m.walk(&c)
	return endFrame(c.Written(), len(b))
}

// Append is AppendMethod without an allocation.
func (m *BasicNack) Append(b []byte, channel uint16) []byte {
	c := beginMethod(b, channel, IDBasicNack)
	m.walk(&c)
	return endFrame(c.Written(), len(b))
}

// Append is AppendMethod without an allocation.
func (m *BasicDeliver) Append(b []byte, channel uint16) []byte {
	c := beginMethod(b, channel, IDBasicDeliver)
	m.walk(&c)
	return endFrame(c.Written(), len(b))
}

// beginMethod appends the head of a method frame.
func beginMethod(b []byte, channel uint16, id ID) coder {
	b = beginFrame(b, FrameMethod, channel)
	return amqpdata.Writer(binary.BigEndian.AppendUint32(b, uint32(id)))
}

// end returns ErrMalformed unless the method's fields used up the input exactly.
func end(c *coder, id ID) error {
	if !c.Complete() {
		return fmt.Errorf("%w: %s", ErrMalformed, id)
	}
	return nil
}
