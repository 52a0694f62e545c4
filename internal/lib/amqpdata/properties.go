package amqpdata

// The flags of properties, in the order in which the fields follow.
const (
	HasContentType     = 1 << 15
	HasContentEncoding = 1 << 14
	HasHeaders         = 1 << 13
	HasDeliveryMode    = 1 << 12
	HasPriority        = 1 << 11
	HasCorrelationID   = 1 << 10
	HasReplyTo         = 1 << 9
	HasExpiration      = 1 << 8
	HasMessageID       = 1 << 7
	HasTimestamp       = 1 << 6
	HasType            = 1 << 5
	HasUserID          = 1 << 4
	HasAppID           = 1 << 3
	HasClusterID       = 1 << 2

	moreFlags = 1 // another word of flags follows; nothing uses it
)

// Properties are the message properties of AMQP's basic class. Flags says which fields are
// present; the others have no meaning.
type Properties[T FieldTable] struct {
	Flags           uint16
	ContentType     []byte
	ContentEncoding []byte
	Headers         T
	DeliveryMode    uint8 // 2: persistent
	Priority        uint8
	CorrelationID   []byte
	ReplyTo         []byte
	Expiration      []byte // ms, decimal
	MessageID       []byte
	Timestamp       uint64 // seconds since the Unix epoch
	Type            []byte
	UserID          []byte
	AppID           []byte
	ClusterID       []byte
}

func (p *Properties[T]) walk(c *Coder) {
	c.Short(&p.Flags)
	if p.Flags&moreFlags != 0 {
		c.bad = true
		return
	}
	str := func(flag uint16, v *[]byte) {
		if p.Flags&flag != 0 {
			c.ShortBytes(v)
		}
	}
	str(HasContentType, &p.ContentType)
	str(HasContentEncoding, &p.ContentEncoding)
	if p.Flags&HasHeaders != 0 {
		Table(c, &p.Headers)
	}
	if p.Flags&HasDeliveryMode != 0 {
		c.Octet(&p.DeliveryMode)
	}
	if p.Flags&HasPriority != 0 {
		c.Octet(&p.Priority)
	}
	str(HasCorrelationID, &p.CorrelationID)
	str(HasReplyTo, &p.ReplyTo)
	str(HasExpiration, &p.Expiration)
	str(HasMessageID, &p.MessageID)
	if p.Flags&HasTimestamp != 0 {
		c.LongLong(&p.Timestamp)
	}
	str(HasType, &p.Type)
	str(HasUserID, &p.UserID)
	str(HasAppID, &p.AppID)
	str(HasClusterID, &p.ClusterID)
}

// Parse reads properties, which then alias b, and forgets what p held.
// ErrMalformed is the only error.
func (p *Properties[T]) Parse(b []byte) error {
	*p = Properties[T]{}
	c := Reader(b)
	p.walk(&c)
	if !c.Complete() {
		return ErrMalformed
	}
	return nil
}

// AppendTo appends the properties as they are on the wire.
func (p *Properties[T]) AppendTo(b []byte) []byte {
	c := Writer(b)
	p.walk(&c)
	return c.b
}

// Overlay copies the properties that are set in o to p.
func (p *Properties[T]) Overlay(o *Properties[T]) {
	for _, f := range []struct {
		flag uint16
		to   *[]byte
		from []byte
	}{
		{HasContentType, &p.ContentType, o.ContentType},
		{HasContentEncoding, &p.ContentEncoding, o.ContentEncoding},
		{HasCorrelationID, &p.CorrelationID, o.CorrelationID},
		{HasReplyTo, &p.ReplyTo, o.ReplyTo},
		{HasExpiration, &p.Expiration, o.Expiration},
		{HasMessageID, &p.MessageID, o.MessageID},
		{HasType, &p.Type, o.Type},
		{HasUserID, &p.UserID, o.UserID},
		{HasAppID, &p.AppID, o.AppID},
		{HasClusterID, &p.ClusterID, o.ClusterID},
	} {
		if o.Flags&f.flag != 0 {
			*f.to = f.from
		}
	}
	if o.Flags&HasHeaders != 0 {
		p.Headers = o.Headers
	}
	if o.Flags&HasDeliveryMode != 0 {
		p.DeliveryMode = o.DeliveryMode
	}
	if o.Flags&HasPriority != 0 {
		p.Priority = o.Priority
	}
	if o.Flags&HasTimestamp != 0 {
		p.Timestamp = o.Timestamp
	}
	p.Flags |= o.Flags
}
