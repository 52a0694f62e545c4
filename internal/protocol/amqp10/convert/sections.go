package convert

import (
	"errors"
	"fmt"

	"github.com/polylog-mq/polylog/internal/protocol/amqp10/wire"
)

// ErrInvalidField means that well-formed input has a value that is not allowed. It maps to
// amqp:invalid-field. The package's other errors wrap wire.ErrMalformed.
var ErrInvalidField = errors.New("invalid field")

// The positions of the header's first fields (AMQP 1.0 §3.2.1).
const (
	Durable = iota
	Priority
	TTL
	HeaderFields
)

// The positions of the fields of the properties section (§3.2.4).
const (
	MessageID = iota
	UserID
	To
	Subject
	ReplyTo
	CorrelationID
	ContentType
	ContentEncoding
	AbsoluteExpiryTime
	CreationTime
	GroupID
	GroupSequence
	ReplyToGroupID
	PropertyFields
)

// Sections holds the list or map in each section of a message, or null for a missing section. It
// aliases the payload.
type Sections struct {
	Header, DeliveryAnnotations, MessageAnnotations wire.Value
	Properties, ApplicationProperties               wire.Value
	// Body is the value in the last body section, and BodyKind is wire.DescData, DescSequence or
	// DescValue, or DescNone without a body.
	Body     wire.Value
	BodyKind wire.Descriptor
	Footer   wire.Value

	bodies int // the number of body sections
	// Part i is payload[starts[i]:starts[i+1]].
	payload []byte
	starts  [parts + 1]int
}

// The parts of a message, in their order. Only the body may have several sections.
const (
	partHeader = iota
	partDeliveryAnnotations
	partAnnotations
	partProperties
	partApplication
	partBody
	partFooter
	parts
)

// encoded returns the bytes of the parts from first to last.
func (s *Sections) encoded(first, last int) []byte {
	return s.payload[s.starts[first]:s.starts[last+1]]
}

// Split checks the encoding, order and types of a message's sections (§3.2). None is mandatory.
func Split(payload []byte) (s Sections, err error) {
	err = s.split(payload, false)
	return s, err
}

// SplitHead is like Split, but stops at the body, which may be incomplete.
func SplitHead(head []byte) (s Sections, err error) {
	err = s.split(head, true)
	return s, err
}

func (s *Sections) split(payload []byte, headOnly bool) error {
	*s = Sections{payload: payload}
	next, b := 0, payload // next is the first part that has not started
	for len(b) > 0 {
		d, size := wire.PeekDescriptor(b)
		part, value, kind := s.place(d)
		if part == partBody && headOnly {
			break
		}
		continuesBody := next == partFooter && d == s.BodyKind && d != wire.DescValue
		if value == nil || part < next && !continuesBody {
			return fmt.Errorf("%w: unexpected section %v in a message", wire.ErrMalformed, d)
		}
		for ; next <= part; next++ {
			s.starts[next] = len(payload) - len(b)
		}
		var err error
		if *value, b, err = wire.Parse(b[size:]); err != nil {
			return fmt.Errorf("section %v: %w", d, err)
		}
		if d != wire.DescValue && value.Kind() != kind && !value.IsNull() {
			return fmt.Errorf("%w: section %v holds another type", wire.ErrMalformed, d)
		}
		if part == partBody {
			s.BodyKind = d
			s.bodies++
		}
	}
	for ; next <= parts; next++ {
		s.starts[next] = len(payload) - len(b)
	}
	return nil
}

// place returns the part, field and type of a section. The field is nil if d is not a section.
func (s *Sections) place(d wire.Descriptor) (int, *wire.Value, wire.Kind) {
	switch d {
	case wire.DescHeader:
		return partHeader, &s.Header, wire.KindList
	case wire.DescDeliveryAnnotations:
		return partDeliveryAnnotations, &s.DeliveryAnnotations, wire.KindMap
	case wire.DescMessageAnnotations:
		return partAnnotations, &s.MessageAnnotations, wire.KindMap
	case wire.DescProperties:
		return partProperties, &s.Properties, wire.KindList
	case wire.DescApplicationProperties:
		return partApplication, &s.ApplicationProperties, wire.KindMap
	case wire.DescData:
		return partBody, &s.Body, wire.KindBinary
	case wire.DescSequence, wire.DescValue:
		return partBody, &s.Body, wire.KindList
	case wire.DescFooter:
		return partFooter, &s.Footer, wire.KindMap
	default:
		return parts, nil, wire.KindNull
	}
}

// splitOnly splits b, and reports whether it is valid and has only the parts from first to last.
func (s *Sections) splitOnly(b []byte, first, last int) bool {
	return s.split(b, false) == nil && len(s.encoded(first, last)) == len(b)
}
