package wire

import (
	"encoding/binary"
	"iter"
)

// ID identifies a property (§2.2.2.2).
type ID byte

// The properties that the server reads or writes.
const (
	PayloadFormat     ID = 0x01
	MessageExpiry     ID = 0x02
	ContentType       ID = 0x03
	ResponseTopic     ID = 0x08
	CorrelationData   ID = 0x09
	SubscriptionID    ID = 0x0b
	SessionExpiry     ID = 0x11
	AssignedClientID  ID = 0x12
	AuthMethod        ID = 0x15
	AuthData          ID = 0x16
	RequestProblem    ID = 0x17
	WillDelay         ID = 0x18
	RequestResponse   ID = 0x19
	ServerReference   ID = 0x1c
	ReasonString      ID = 0x1f
	ReceiveMaximum    ID = 0x21
	TopicAliasMaximum ID = 0x22
	TopicAlias        ID = 0x23
	MaximumQoS        ID = 0x24
	UserProperty      ID = 0x26
	MaximumPacketSize ID = 0x27
)

// MaxSubscriptionID is the largest variable byte integer.
const MaxSubscriptionID = 1<<28 - 1

// idSet has bit n set for the ID n.
type idSet uint64

// The properties that a client may send in each place.
const (
	anywhere     idSet = 1 << UserProperty
	forwarded          = anywhere | 1<<PayloadFormat | 1<<ContentType | 1<<ResponseTopic | 1<<CorrelationData
	inPublish          = forwarded | 1<<MessageExpiry | 1<<TopicAlias
	inWill             = forwarded | 1<<MessageExpiry | 1<<WillDelay
	inAck              = anywhere | 1<<ReasonString
	inDisconnect       = inAck | 1<<SessionExpiry | 1<<ServerReference
	inSubscribe        = anywhere | 1<<SubscriptionID
	inConnect          = anywhere | 1<<SessionExpiry | 1<<AuthMethod | 1<<AuthData | 1<<RequestProblem | 1<<RequestResponse |
		1<<ReceiveMaximum | 1<<TopicAliasMaximum | 1<<MaximumPacketSize

	neverZero idSet = 1<<SubscriptionID | 1<<ReceiveMaximum | 1<<MaximumPacketSize
)

func (s idSet) has(id ID) bool { return s>>id&1 != 0 }

// Forwarded reports whether subscribers receive the property of a message unchanged.
func (id ID) Forwarded() bool { return forwarded.has(id) }

// width returns the size of an integer of fixed size, and 0 for other types.
func (id ID) width() int {
	switch id {
	case PayloadFormat, RequestProblem, RequestResponse, MaximumQoS:
		return 1
	case ReceiveMaximum, TopicAliasMaximum, TopicAlias:
		return 2
	case MessageExpiry, SessionExpiry, WillDelay, MaximumPacketSize:
		return 4
	}
	return 0
}

// Property is one property. Its ID decides whether it has a Number, a Value, or a Name and a Value.
type Property struct {
	ID          ID
	Number      uint32
	Name, Value []byte
}

// Properties are encoded properties, without their length.
type Properties []byte

func (r *reader) property() Property {
	p := Property{ID: ID(r.integer(1))}
	switch width := p.ID.width(); {
	case width > 0:
		p.Number = r.integer(width)
	case p.ID == SubscriptionID:
		p.Number = r.varint()
	case p.ID == CorrelationData, p.ID == AuthData:
		p.Value = r.binary()
	case p.ID == UserProperty:
		p.Name, p.Value = r.text(), r.text()
	default:
		p.Value = r.text()
	}
	return p
}

// properties reads and checks the properties, which only version 5 has.
func (r *reader) properties(v Version, allowed idSet) Properties {
	if v != V5 {
		return nil
	}
	all := Properties(r.take(int(r.varint())))
	if err := all.check(allowed); err != nil {
		r.b, r.err = nil, err
	}
	return all
}

func (all Properties) check(allowed idSet) error {
	if len(all) > MaxProperties {
		return Errorf(PacketTooLarge, "properties of %d bytes exceed the limit of %d", len(all), MaxProperties)
	}
	r, seen := reader{b: all}, idSet(0)
	for len(r.b) > 0 {
		if id := ID(r.b[0]); !allowed.has(id) {
			return Errorf(Malformed, "a client may not send the property %#02x in this packet", byte(id))
		}
		p := r.property()
		r.require(!seen.has(p.ID) || p.ID == UserProperty, ProtocolError, "a property appears twice")
		r.require(p.Number != 0 || !neverZero.has(p.ID), ProtocolError, "a maximum or a subscription identifier is 0")
		r.require(p.Number <= 1 || p.ID.width() != 1, ProtocolError, "a property must be 0 or 1")
		r.require(p.ID != ResponseTopic || len(p.Value) == 0 || IsTopic(p.Value), ProtocolError, "the response topic has a wildcard")
		seen |= 1 << p.ID
	}
	return r.err
}

// Forwardable reports whether the properties are valid, and each is Forwarded.
func (all Properties) Forwardable() bool { return all.check(forwarded) == nil }

// All yields the properties in order, up to the first malformed one.
func (all Properties) All() iter.Seq[Property] {
	return func(yield func(Property) bool) {
		r := reader{b: all}
		for len(r.b) > 0 {
			if p := r.property(); r.err != nil || !yield(p) {
				return
			}
		}
	}
}

// Number returns the value of an integer property, and reports whether a property of any type is present.
func (all Properties) Number(id ID) (n uint32, ok bool) {
	for p := range all.All() {
		if p.ID == id {
			return p.Number, true
		}
	}
	return 0, false
}

// Append appends a property.
func (all Properties) Append(p Property) Properties {
	all = append(all, byte(p.ID))
	switch width := p.ID.width(); {
	case width > 0:
		for width--; width >= 0; width-- {
			all = append(all, byte(p.Number>>(8*width)))
		}
		return all
	case p.ID == SubscriptionID:
		return binary.AppendUvarint(all, uint64(p.Number))
	case p.ID == UserProperty:
		all = appendBinary(all, p.Name)
	}
	return appendBinary(all, p.Value)
}

// AppendNumber appends an integer property.
func (all Properties) AppendNumber(id ID, n uint32) Properties {
	return all.Append(Property{ID: id, Number: n})
}
