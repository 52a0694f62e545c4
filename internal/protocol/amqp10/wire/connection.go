package wire

// Open negotiates a connection (§2.7.1).
type Open struct {
	ContainerID         string
	Hostname            string
	MaxFrameSize        Optional[uint32] // in bytes; unlimited if absent
	ChannelMax          Optional[uint16]
	IdleTimeout         Optional[uint32] // in milliseconds
	OfferedCapabilities []string
	DesiredCapabilities []string
	Properties          Value
}

func (p *Open) walk(c *coder) {
	c.name(&p.ContainerID, codeString)
	c.text(&p.Hostname, codeString)
	optional(c, &p.MaxFrameSize)
	optional(c, &p.ChannelMax)
	optional(c, &p.IdleTimeout)
	c.skip() // outgoing-locales
	c.skip() // incoming-locales
	c.symbols(&p.OfferedCapabilities)
	c.symbols(&p.DesiredCapabilities)
	c.dictionary(&p.Properties)
}

// Parse implements Performative.
func (p *Open) Parse(f Frame) error {
	*p = Open{}
	var c coder
	p.walk(c.readFrame(&f, DescOpen))
	return c.err
}

// Append implements Performative.
func (p *Open) Append(b []byte, channel uint16) []byte {
	var c coder
	p.walk(c.write(beginFrame(b, FrameAMQP, channel), DescOpen))
	return endFrame(c.finish(), len(b))
}

// Begin starts a session (§2.7.2).
type Begin struct {
	RemoteChannel       Optional[uint16]
	NextOutgoingID      uint32
	IncomingWindow      uint32
	OutgoingWindow      uint32
	HandleMax           Optional[uint32]
	OfferedCapabilities []string
	DesiredCapabilities []string
	Properties          Value
}

func (p *Begin) walk(c *coder) {
	optional(c, &p.RemoteChannel)
	number(c, &p.NextOutgoingID)
	number(c, &p.IncomingWindow)
	number(c, &p.OutgoingWindow)
	optional(c, &p.HandleMax)
	c.symbols(&p.OfferedCapabilities)
	c.symbols(&p.DesiredCapabilities)
	c.dictionary(&p.Properties)
}

// Parse implements Performative.
func (p *Begin) Parse(f Frame) error {
	*p = Begin{}
	var c coder
	p.walk(c.readFrame(&f, DescBegin))
	return c.err
}

// Append implements Performative.
func (p *Begin) Append(b []byte, channel uint16) []byte {
	var c coder
	p.walk(c.write(beginFrame(b, FrameAMQP, channel), DescBegin))
	return endFrame(c.finish(), len(b))
}

// End ends a session (§2.7.8).
type End struct {
	Error *Error
}

func (p *End) walk(c *coder) {
	c.failure(&p.Error)
}

// Parse implements Performative.
func (p *End) Parse(f Frame) error {
	*p = End{}
	var c coder
	p.walk(c.readFrame(&f, DescEnd))
	return c.err
}

// Append implements Performative.
func (p *End) Append(b []byte, channel uint16) []byte {
	var c coder
	p.walk(c.write(beginFrame(b, FrameAMQP, channel), DescEnd))
	return endFrame(c.finish(), len(b))
}

// Close closes a connection (§2.7.9).
type Close struct {
	Error *Error
}

func (p *Close) walk(c *coder) {
	c.failure(&p.Error)
}

// Parse implements Performative.
func (p *Close) Parse(f Frame) error {
	*p = Close{}
	var c coder
	p.walk(c.readFrame(&f, DescClose))
	return c.err
}

// Append implements Performative.
func (p *Close) Append(b []byte, channel uint16) []byte {
	var c coder
	p.walk(c.write(beginFrame(b, FrameAMQP, channel), DescClose))
	return endFrame(c.finish(), len(b))
}

// Error says why an endpoint was closed or a message rejected (§2.8.14).
type Error struct {
	Condition   string
	Description string
	Info        Value
}

func (p *Error) walk(c *coder) {
	c.name(&p.Condition, codeSymbol)
	c.text(&p.Description, codeString)
	c.dictionary(&p.Info)
}

// Error returns the condition and its description.
func (p *Error) Error() string { return p.Condition + ": " + p.Description }

func (c *coder) failure(p **Error) {
	var inner coder
	if c.enter(&inner, describedIf(*p != nil, DescError)) == DescNone {
		return
	}
	if !c.writing {
		*p = new(Error)
	}
	(*p).walk(&inner)
	c.leave(&inner, inner.descriptor == DescError)
}
