package wire

import "encoding/binary"

// Flow updates a session's windows and, with a Handle, a link's credit (§2.7.4).
type Flow struct {
	NextIncomingID Optional[uint32]
	IncomingWindow uint32
	NextOutgoingID uint32
	OutgoingWindow uint32
	Handle         Optional[uint32]
	DeliveryCount  Optional[uint32]
	LinkCredit     Optional[uint32]
	Available      Optional[uint32]
	Drain          bool
	Echo           bool
	Properties     Value
}

func (p *Flow) walk(c *coder) {
	optional(c, &p.NextIncomingID)
	number(c, &p.IncomingWindow)
	number(c, &p.NextOutgoingID)
	number(c, &p.OutgoingWindow)
	optional(c, &p.Handle)
	optional(c, &p.DeliveryCount)
	optional(c, &p.LinkCredit)
	optional(c, &p.Available)
	c.flag(&p.Drain)
	c.flag(&p.Echo)
	c.dictionary(&p.Properties)
}

// Parse implements Performative.
func (p *Flow) Parse(f Frame) error {
	*p = Flow{}
	var c coder
	p.walk(c.readFrame(&f, DescFlow))
	return c.err
}

// Append implements Performative.
func (p *Flow) Append(b []byte, channel uint16) []byte {
	var c coder
	p.walk(c.write(beginFrame(b, FrameAMQP, channel), DescFlow))
	return endFrame(c.finish(), len(b))
}

// Transfer carries a message or a part of one (§2.7.5).
type Transfer struct {
	Handle             uint32
	DeliveryID         Optional[uint32]
	DeliveryTag        []byte // nil if absent
	MessageFormat      Optional[uint32]
	Settled            bool
	More               bool
	ReceiverSettleMode Optional[uint8]
	State              State
	Resume             bool
	Aborted            bool
	Payload            []byte
}

func (p *Transfer) walk(c *coder) {
	number(c, &p.Handle)
	optional(c, &p.DeliveryID)
	c.binary(&p.DeliveryTag)
	optional(c, &p.MessageFormat)
	c.flag(&p.Settled)
	c.flag(&p.More)
	optional(c, &p.ReceiverSettleMode)
	c.state(&p.State)
	c.flag(&p.Resume)
	c.flag(&p.Aborted)
}

// Parse implements Performative.
func (p *Transfer) Parse(f Frame) error {
	*p = Transfer{Payload: f.Payload}
	var c coder
	p.walk(c.readFrame(&f, DescTransfer))
	return c.err
}

// Append implements Performative.
func (p *Transfer) Append(b []byte, channel uint16) []byte {
	var c coder
	p.walk(c.write(beginFrame(b, FrameAMQP, channel), DescTransfer))
	return endFrame(append(c.finish(), p.Payload...), len(b))
}

// AppendHead appends a frame up to its payload, for a message of which remaining bytes are still
// to be sent. The caller appends the next n of them. AppendHead sets p.More to n < remaining, and
// ignores p.Payload. maxFrameSize is at least MinMaxFrameSize.
func (p *Transfer) AppendHead(b []byte, channel uint16, remaining int, maxFrameSize uint32) (_ []byte, n int) {
	start := len(b)
	for p.More = false; ; p.More = true {
		var c coder
		p.walk(c.write(beginFrame(b[:start], FrameAMQP, channel), DescTransfer))
		b = c.finish()
		n = min(remaining, int(maxFrameSize)-(len(b)-start))
		if n == remaining || p.More {
			binary.BigEndian.PutUint32(b[start:], uint32(len(b)-start+n))
			return b, n
		}
	}
}

// Disposition reports the state of a range of deliveries (§2.7.6).
type Disposition struct {
	Role    Role
	First   uint32
	Last    Optional[uint32] // First if absent
	Settled bool
	State   State
}

func (p *Disposition) walk(c *coder) {
	c.role(&p.Role)
	number(c, &p.First)
	optional(c, &p.Last)
	c.flag(&p.Settled)
	c.state(&p.State)
}

// Parse implements Performative.
func (p *Disposition) Parse(f Frame) error {
	*p = Disposition{}
	var c coder
	p.walk(c.readFrame(&f, DescDisposition))
	return c.err
}

// Append implements Performative.
func (p *Disposition) Append(b []byte, channel uint16) []byte {
	var c coder
	p.walk(c.write(beginFrame(b, FrameAMQP, channel), DescDisposition))
	return endFrame(c.finish(), len(b))
}

// State is the state of a delivery (§3.4). The zero State is absent.
type State struct {
	// Kind is DescAccepted, DescRejected, DescReleased or DescModified for an outcome. Any other
	// state, such as DescReceived or DescTransactionalState, is parsed without its fields.
	Kind Descriptor
	// Error belongs to DescRejected, and may be nil.
	Error *Error
	// The remaining fields belong to DescModified.
	DeliveryFailed    bool
	UndeliverableHere bool
	Annotations       Value
}

func (c *coder) state(p *State) {
	var inner coder
	kind := c.enter(&inner, p.Kind)
	switch kind {
	case DescNone:
		return
	case DescRejected:
		inner.failure(&p.Error)
	case DescModified:
		inner.flag(&p.DeliveryFailed)
		inner.flag(&p.UndeliverableHere)
		inner.dictionary(&p.Annotations)
	default:
	}
	if !c.writing {
		p.Kind = kind
	}
	c.leave(&inner, true)
}
