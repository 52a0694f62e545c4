package wire

// The codes of a SASLOutcome (§5.3.3.6).
const (
	SASLOK   uint8 = 0
	SASLAuth uint8 = 1 // the credentials were refused
	SASLSys  uint8 = 2 // the server failed
)

// SASLMechanisms lists the server's mechanisms (§5.3.3.1).
type SASLMechanisms struct {
	Mechanisms []string
}

func (p *SASLMechanisms) walk(c *coder) {
	c.symbols(&p.Mechanisms)
}

// Parse implements Performative.
func (p *SASLMechanisms) Parse(f Frame) error {
	*p = SASLMechanisms{}
	var c coder
	p.walk(c.readFrame(&f, DescSASLMechanisms))
	return c.err
}

// Append implements Performative.
func (p *SASLMechanisms) Append(b []byte, channel uint16) []byte {
	var c coder
	p.walk(c.write(beginFrame(b, FrameSASL, channel), DescSASLMechanisms))
	return endFrame(c.finish(), len(b))
}

// SASLInit selects a mechanism (§5.3.3.2).
type SASLInit struct {
	Mechanism       string
	InitialResponse []byte // nil if absent
	Hostname        string
}

func (p *SASLInit) walk(c *coder) {
	c.name(&p.Mechanism, codeSymbol)
	c.binary(&p.InitialResponse)
	c.text(&p.Hostname, codeString)
}

// Parse implements Performative.
func (p *SASLInit) Parse(f Frame) error {
	*p = SASLInit{}
	var c coder
	p.walk(c.readFrame(&f, DescSASLInit))
	return c.err
}

// Append implements Performative.
func (p *SASLInit) Append(b []byte, channel uint16) []byte {
	var c coder
	p.walk(c.write(beginFrame(b, FrameSASL, channel), DescSASLInit))
	return endFrame(c.finish(), len(b))
}

// SASLChallenge asks the client for more data (§5.3.3.3).
type SASLChallenge struct {
	Challenge []byte
}

func (p *SASLChallenge) walk(c *coder) {
	c.mandatoryBinary(&p.Challenge)
}

// Parse implements Performative.
func (p *SASLChallenge) Parse(f Frame) error {
	*p = SASLChallenge{}
	var c coder
	p.walk(c.readFrame(&f, DescSASLChallenge))
	return c.err
}

// Append implements Performative.
func (p *SASLChallenge) Append(b []byte, channel uint16) []byte {
	var c coder
	p.walk(c.write(beginFrame(b, FrameSASL, channel), DescSASLChallenge))
	return endFrame(c.finish(), len(b))
}

// SASLResponse answers a challenge (§5.3.3.4).
type SASLResponse struct {
	Response []byte
}

func (p *SASLResponse) walk(c *coder) {
	c.mandatoryBinary(&p.Response)
}

// Parse implements Performative.
func (p *SASLResponse) Parse(f Frame) error {
	*p = SASLResponse{}
	var c coder
	p.walk(c.readFrame(&f, DescSASLResponse))
	return c.err
}

// Append implements Performative.
func (p *SASLResponse) Append(b []byte, channel uint16) []byte {
	var c coder
	p.walk(c.write(beginFrame(b, FrameSASL, channel), DescSASLResponse))
	return endFrame(c.finish(), len(b))
}

// SASLOutcome ends the authentication (§5.3.3.5).
type SASLOutcome struct {
	Code uint8
}

func (p *SASLOutcome) walk(c *coder) {
	number(c, &p.Code)
}

// Parse implements Performative.
func (p *SASLOutcome) Parse(f Frame) error {
	*p = SASLOutcome{}
	var c coder
	p.walk(c.readFrame(&f, DescSASLOutcome))
	return c.err
}

// Append implements Performative.
func (p *SASLOutcome) Append(b []byte, channel uint16) []byte {
	var c coder
	p.walk(c.write(beginFrame(b, FrameSASL, channel), DescSASLOutcome))
	return endFrame(c.finish(), len(b))
}
