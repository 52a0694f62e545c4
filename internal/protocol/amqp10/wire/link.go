package wire

// Role is the end of a link that a frame's sender holds (§2.8.1).
type Role bool

// The roles.
const (
	Sender   Role = false
	Receiver Role = true
)

// The settlement modes of senders and receivers (§2.8.2, §2.8.3).
const (
	SendUnsettled uint8 = 0
	SendSettled   uint8 = 1
	SendMixed     uint8 = 2

	ReceiveFirst  uint8 = 0
	ReceiveSecond uint8 = 1
)

// Attach attaches a link to a session (§2.7.3).
type Attach struct {
	Name                 string
	Handle               uint32
	Role                 Role
	SenderSettleMode     Optional[uint8] // SendMixed if absent
	ReceiverSettleMode   Optional[uint8] // ReceiveFirst if absent
	Source               *Source
	Target               *Target
	Unsettled            Value
	IncompleteUnsettled  bool
	InitialDeliveryCount Optional[uint32]
	MaxMessageSize       Optional[uint64] // in bytes; unlimited if absent or 0
	OfferedCapabilities  []string
	DesiredCapabilities  []string
	Properties           Value
}

func (p *Attach) walk(c *coder) {
	c.name(&p.Name, codeString)
	number(c, &p.Handle)
	c.role(&p.Role)
	optional(c, &p.SenderSettleMode)
	optional(c, &p.ReceiverSettleMode)
	c.source(&p.Source)
	c.target(&p.Target)
	c.dictionary(&p.Unsettled)
	c.flag(&p.IncompleteUnsettled)
	optional(c, &p.InitialDeliveryCount)
	optional(c, &p.MaxMessageSize)
	c.symbols(&p.OfferedCapabilities)
	c.symbols(&p.DesiredCapabilities)
	c.dictionary(&p.Properties)
}

// Parse implements Performative.
func (p *Attach) Parse(f Frame) error {
	*p = Attach{}
	var c coder
	p.walk(c.readFrame(&f, DescAttach))
	return c.err
}

// Append implements Performative.
func (p *Attach) Append(b []byte, channel uint16) []byte {
	var c coder
	p.walk(c.write(beginFrame(b, FrameAMQP, channel), DescAttach))
	return endFrame(c.finish(), len(b))
}

// Detach detaches a link (§2.7.7).
type Detach struct {
	Handle uint32
	Closed bool
	Error  *Error
}

func (p *Detach) walk(c *coder) {
	number(c, &p.Handle)
	c.flag(&p.Closed)
	c.failure(&p.Error)
}

// Parse implements Performative.
func (p *Detach) Parse(f Frame) error {
	*p = Detach{}
	var c coder
	p.walk(c.readFrame(&f, DescDetach))
	return c.err
}

// Append implements Performative.
func (p *Detach) Append(b []byte, channel uint16) []byte {
	var c coder
	p.walk(c.write(beginFrame(b, FrameAMQP, channel), DescDetach))
	return endFrame(c.finish(), len(b))
}

// Source is the terminus that a link's messages come from (§3.5.3).
type Source struct {
	Address               Optional[string]
	Durable               Optional[uint32]
	ExpiryPolicy          string
	Timeout               Optional[uint32] // in seconds
	Dynamic               bool
	DynamicNodeProperties Value
	DistributionMode      string
	Filter                Value
	DefaultOutcome        State
	Outcomes              []string
	Capabilities          []string
}

func (p *Source) walk(c *coder) {
	c.optionalText(&p.Address, codeString)
	optional(c, &p.Durable)
	c.text(&p.ExpiryPolicy, codeSymbol)
	optional(c, &p.Timeout)
	c.flag(&p.Dynamic)
	c.dictionary(&p.DynamicNodeProperties)
	c.text(&p.DistributionMode, codeSymbol)
	c.dictionary(&p.Filter)
	c.state(&p.DefaultOutcome)
	c.symbols(&p.Outcomes)
	c.symbols(&p.Capabilities)
}

func (c *coder) source(p **Source) {
	var inner coder
	if c.enter(&inner, describedIf(*p != nil, DescSource)) == DescNone {
		return
	}
	if !c.writing {
		*p = new(Source)
	}
	(*p).walk(&inner)
	c.leave(&inner, inner.descriptor == DescSource)
}

// Target is the terminus that a link's messages go to (§3.5.4).
type Target struct {
	Coordinator           bool // a transaction coordinator, which has only Capabilities (§4.5.1)
	Address               Optional[string]
	Durable               Optional[uint32]
	ExpiryPolicy          string
	Timeout               Optional[uint32] // in seconds
	Dynamic               bool
	DynamicNodeProperties Value
	Capabilities          []string
}

func (p *Target) walk(c *coder) {
	if p.Coordinator {
		c.symbols(&p.Capabilities)
		return
	}
	c.optionalText(&p.Address, codeString)
	optional(c, &p.Durable)
	c.text(&p.ExpiryPolicy, codeSymbol)
	optional(c, &p.Timeout)
	c.flag(&p.Dynamic)
	c.dictionary(&p.DynamicNodeProperties)
	c.symbols(&p.Capabilities)
}

func (c *coder) target(p **Target) {
	d := describedIf(*p != nil, DescTarget)
	if *p != nil && (*p).Coordinator {
		d = DescCoordinator
	}
	var inner coder
	d = c.enter(&inner, d)
	if d == DescNone {
		return
	}
	if !c.writing {
		*p = &Target{Coordinator: d == DescCoordinator}
	}
	(*p).walk(&inner)
	c.leave(&inner, d == DescTarget || d == DescCoordinator)
}
