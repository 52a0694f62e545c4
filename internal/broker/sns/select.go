package sns

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/google/uuid"

	"github.com/polylog-mq/polylog/internal/broker/deadletter"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/broker/sqsmessage"
	"github.com/polylog-mq/polylog/internal/lib/filterpolicy"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/route"
	"github.com/polylog-mq/polylog/internal/state/unroutable"
)

// selected is the outcome of a Selection for one message.
type selected struct {
	// raw are the queues that receive the message as it is. The envelopes lack their records. The caller may
	// append to both.
	raw       []*queues.Queue
	envelopes []Envelope
	// letters are the dead letters, each for one queue and without its record.
	letters []Envelope
	// undelivered are the topics with a subscription that matches the message, but has no queue.
	undelivered []*route.Exchange
	// filtered is set if a filter policy has rejected the message.
	filtered bool
}

func (x *Service) countUndelivered(topics []*route.Exchange) {
	for _, t := range topics {
		x.meta.CountUnroutable(t.Tenant, t.Name, nil, unroutable.Undelivered)
	}
}

// Envelope is a message wrapped by one topic or a dead letter of one subscription, and the queues that receive it.
type Envelope struct {
	Record record.Record
	Queues []*queues.Queue

	// topic is nil if the message is not wrapped. missing is as in queues.Recipient.
	topic   *route.Exchange
	missing string
}

// match evaluates the subscriptions for a message. A queue receives it once: as it is if any matching binding is raw,
// and otherwise wrapped. It also receives a dead letter for each missing queue that it stands in for. Costly
// filtering stops if the client, which may be nil, has disconnected.
func match(s *queues.Selection, attributes []sqsmessage.Attribute, body []byte, client shard.Client) (to selected, err error) {
	m := filterpolicy.Message{Attributes: make([]filterpolicy.Attribute, len(attributes)), Body: body}
	for i := range attributes {
		m.Attributes[i] = filterpolicy.Attribute{Name: attributes[i].Name, Type: attributes[i].Type, Value: attributes[i].Text()}
	}
	var served map[queues.Recipient]bool
	if s.Repeats {
		served = map[queues.Recipient]bool{}
	}
	to.raw = s.Plain
	for _, sub := range s.Subscriptions {
		if served[sub.Recipient] {
			continue
		}
		if sub.Filter != nil {
			switch matched, err := sub.Filter.Matches(&m); {
			case err != nil:
				return to, costlyError{sub.Topic.Name, queueName(sub)}
			case m.Costly() && client != nil && client.Gone():
				return to, errPublisherGone
			case !matched:
				to.filtered = true
				continue
			}
		}
		if s.Repeats && sub.Target != nil {
			served[sub.Recipient] = true
		}
		to.add(sub)
	}
	return to, nil
}

func queueName(s queues.Subscription) string {
	if s.Target == nil {
		return s.Queue
	}
	return s.Target.Name()
}

// add adds a subscription that matches the message.
func (to *selected) add(sub queues.Subscription) {
	switch n := len(to.envelopes); {
	case sub.Target == nil:
		if !slices.Contains(to.undelivered, sub.Topic) {
			to.undelivered = append(to.undelivered, sub.Topic)
		}
	case sub.Missing != "":
		letter := Envelope{Queues: []*queues.Queue{sub.Target}, missing: sub.Missing}
		if sub.Wrapped {
			letter.topic = sub.Topic
		}
		to.letters = append(to.letters, letter)
	case !sub.Wrapped:
		to.raw = append(to.raw, sub.Target)
	case n > 0 && to.envelopes[n-1].topic == sub.Topic: // a topic's wrapped subscriptions are adjacent
		to.envelopes[n-1].Queues = append(to.envelopes[n-1].Queues, sub.Target)
	default:
		to.envelopes = append(to.envelopes, Envelope{Queues: []*queues.Queue{sub.Target}, topic: sub.Topic})
	}
}

var errPublisherGone = fmt.Errorf("%w: the publisher disconnected while its message was being filtered", replica.ErrBusy)

// costlyError refuses a message whose filtering has reached its limit at a queue's subscription.
type costlyError struct{ topic, queue string }

func (costlyError) Unwrap() error        { return route.ErrInvalidArgument }
func (costlyError) Is(target error) bool { return target == filterpolicy.ErrTooCostly }

func (e costlyError) Error() string {
	return fmt.Sprintf("%v: shorten its arrays and strings, or simplify the policies of the SNS topic '%s' (stopped at that of the queue '%s')",
		filterpolicy.ErrTooCostly, e.topic, e.queue)
}

// Select returns the queues that receive another protocol's record as it is, and its envelopes and
// dead letters for the other queues. The results do not alias the record, and the caller may append to them. The
// error wraps ErrInvalidArgument if the record passes a FIFO topic, is too costly to filter, or is
// too large to be wrapped.
func (x *Service) Select(s *queues.Selection, r *record.Record) (raw []*queues.Queue, envelopes []Envelope, err error) {
	if s.FIFO != nil {
		return nil, nil, invalidNotification("'%s' is an SNS FIFO topic, whose messages need a group: publish through SNS", s.FIFO.Name)
	}
	headersOnly := *r
	headersOnly.Value = nil
	described := typedMessage(&headersOnly)
	to, err := match(s, described.Attributes, r.Value, shard.NoClient)
	if err != nil {
		return nil, nil, err
	}
	raw, envelopes = to.raw, append(to.envelopes, to.letters...)
	if len(raw)+len(envelopes) > 0 { // otherwise the caller counts the record as unroutable
		x.countUndelivered(to.undelivered)
	}
	var wrapping *route.Exchange
	for i := range envelopes {
		wrapping = cmp.Or(wrapping, envelopes[i].topic)
		if envelopes[i].topic == nil {
			envelopes[i].Record = r.Clone()
		}
	}
	if wrapping == nil {
		return raw, envelopes, nil
	}
	if size := len(r.Value) + attributesSize(described.Attributes); size > MaxNotification {
		return nil, nil, invalidNotification("a message of %d bytes is too large for the envelope of the SNS topic '%s', which holds %d: use raw delivery",
			size, wrapping.Name, MaxNotification)
	}
	m := typedMessage(r)
	e := sqsmessage.Envelope{Subject: m.Subject, Time: x.node.Clock.Now().UnixMilli()}
	if e.MessageID, err = x.newMessageID(); err != nil {
		return nil, nil, err
	}
	if uuid.Validate(m.FederatedID) == nil {
		e.MessageID = m.FederatedID
	}
	for i := range envelopes {
		if envelopes[i].topic != nil {
			envelopes[i].wrap(e, &m.Message)
		}
	}
	return raw, envelopes, nil
}

// Unwrapped returns the queues that receive a record which the broker itself moves, and which must
// be the same record, once, in all of them. It fails as Select does, and also if a queue wants
// the record wrapped.
func (x *Service) Unwrapped(s *queues.Selection, r *record.Record) ([]*queues.Queue, error) {
	raw, envelopes, err := x.Select(s, r)
	for i := range envelopes {
		switch topic, q := envelopes[i].topic, envelopes[i].Queues[0]; {
		case topic != nil:
			return nil, invalidNotification("the SNS topic '%s' cannot wrap it for the queue '%s': set RawMessageDelivery on that subscription", topic.Name, q.Name())
		case !slices.Contains(raw, q):
			raw = append(raw, q)
		}
	}
	return raw, err
}

// wrap sets the record. The topic's region is used if e has none.
func (w *Envelope) wrap(e sqsmessage.Envelope, m *sqsmessage.Message) {
	e.Tenant, e.Topic = w.topic.Tenant, w.topic.Name
	e.Region = cmp.Or(e.Region, w.topic.Arguments.SNSAttribute(route.Region), sqsmessage.DefaultRegion)
	wrapped := e.Wrap(m)
	w.Record = withMessageID(wrapped.Record(e.Time), e.MessageID)
}

// typedMessage returns a record as SQS shows it, except that AMQP's numbers and arrays keep their
// types, so that filter policies can compare them.
func typedMessage(r *record.Record) sqsmessage.Received {
	m := sqsmessage.FromRecord(r, 0)
	if m.FederatedID != "" {
		return m
	}
	headers := deadletter.AddressOf(r, nil, "").Headers
	if hops, _ := headers.Lookup(route.ReceivedFrom); hops.Type == route.TypeArray { // a federation link has added it
		m.Attributes = slices.DeleteFunc(m.Attributes, func(a sqsmessage.Attribute) bool { return a.Name == route.ReceivedFrom })
	}
	for i := range m.Attributes {
		a := &m.Attributes[i]
		v, _ := headers.Lookup(a.Name)
		if _, isNumber := v.Float(); isNumber || v.Type == route.TypeDecimal {
			a.Type = "Number"
		} else if v.Type == route.TypeArray {
			a.Type = "String.Array"
		}
	}
	return m
}

// newMessageID returns a random UUID.
func (x *Service) newMessageID() (string, error) {
	var id uuid.UUID
	if err := x.node.Random(id[:]); err != nil {
		return "", err
	}
	return asRandomUUID(id), nil
}

// asRandomUUID sets the version and the variant.
func asRandomUUID(id uuid.UUID) string {
	id[6], id[8] = id[6]&0x0f|0x40, id[8]&0x3f|0x80
	return id.String()
}

func attributesSize(all []sqsmessage.Attribute) (n int) {
	for i := range all {
		n += len(all[i].Name) + len(all[i].Type) + len(all[i].Value)
	}
	return n
}
