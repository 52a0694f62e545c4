package queues

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/google/uuid"

	"github.com/polylog-mq/polylog/internal/broker/deadletter"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/broker/sqsmessage"
	"github.com/polylog-mq/polylog/internal/lib/filterpolicy"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/route"
	"github.com/polylog-mq/polylog/internal/state/unroutable"
)

// Selection decides by a message's content which queues of SNS topics receive it, and in which
// form. A queue receives a message once: as it is if any matching binding is raw, and otherwise
// wrapped. It also receives a dead letter for each missing queue that it stands in for. A Selection
// is immutable.
type Selection struct {
	queues *Queues
	// plain are the queues that receive every message as it is. No subscription leads to one.
	plain         []*Queue
	subscriptions []subscription
	// repeats is set if several subscriptions lead to one queue.
	repeats bool
	// fifo is a FIFO topic that the message passes, or nil.
	fifo *route.Exchange
}

// subscription is a binding with a filter policy or wrapped delivery, or one that names its queue.
type subscription struct {
	*route.Binding
	topic *route.Exchange
	recipient
}

// recipient receives a message at most once.
type recipient struct {
	// queue is nil if neither the subscription's queue nor its dead-letter queue can take messages.
	queue *Queue
	// missing is the name of the subscription's own queue if queue is its dead-letter queue, and otherwise "".
	missing string
}

// selected is the outcome of a Selection for one message.
type selected struct {
	// raw are the queues that receive the message as it is. The envelopes lack their records. The caller may
	// append to both.
	raw       []*Queue
	envelopes []Envelope
	// letters are the dead letters, each for one queue and without its record.
	letters []Envelope
	// undelivered are the topics with a subscription that matches the message, but has no queue.
	undelivered []*route.Exchange
	// filtered is set if a filter policy has rejected the message.
	filtered bool
}

func (x *Queues) countUndelivered(topics []*route.Exchange) {
	for _, t := range topics {
		x.definitions.CountUnroutable(t.Tenant, t.Name, nil, unroutable.Undelivered)
	}
}

// Envelope is a message wrapped by one topic or a dead letter of one subscription, and the queues that receive it.
type Envelope struct {
	Record record.Record
	Queues []*Queue

	// topic is nil if the message is not wrapped. missing is as in recipient.
	topic   *route.Exchange
	missing string
}

// addSelection adds the subscriptions that a lookup in the snapshot has found.
func (routes *Routes) addSelection(x *Queues, snapshot *route.Snapshot, f *route.Found, key []byte) {
	s := &Selection{queues: x, plain: slices.Clip(routes.Queues), fifo: f.FIFO}
	isPlain := make(map[*Queue]bool, len(s.plain)+len(f.Subscriptions))
	for _, q := range s.plain {
		isPlain[q] = true
	}
	for _, b := range f.Subscriptions {
		source, t := snapshot.ExchangeByID(b.Source), x.node.Topics.ByID(b.Dest.Topic)
		if b.Queue != "" {
			t = x.definitions.SubscriptionTarget(source, b)
		}
		if t == nil {
			s.subscriptions = append(s.subscriptions, subscription{Binding: b, topic: source})
			continue
		}
		to := recipient{queue: x.ofTopic(t, key)}
		if b.Queue != "" && t.Name != b.Queue {
			to.missing = b.Queue
		}
		plain, known := isPlain[to.queue]
		if plain && to.missing == "" {
			continue
		}
		if s.repeats = s.repeats || known; !known {
			isPlain[to.queue], routes.Queues = false, append(routes.Queues, to.queue)
		}
		s.subscriptions = append(s.subscriptions, subscription{b, source, to})
	}
	if s.repeats {
		slices.SortStableFunc(s.subscriptions, byPrecedence)
	}
	routes.Selection = s
}

// byPrecedence orders subscriptions so that a queue's first match decides: raw ones first, then by
// their topics' names. Age must not count, because imports and mirrors create bindings in any order.
func byPrecedence(a, b subscription) int {
	switch {
	case a.Wrapped == b.Wrapped:
		return cmp.Compare(a.topic.Name, b.topic.Name)
	case a.Wrapped:
		return 1
	}
	return -1
}

// match evaluates the subscriptions for a message. Costly filtering stops if the client, which may be
// nil, has disconnected.
func (s *Selection) match(attributes []sqsmessage.Attribute, body []byte, client shard.Client) (to selected, err error) {
	m := filterpolicy.Message{Attributes: make([]filterpolicy.Attribute, len(attributes)), Body: body}
	for i := range attributes {
		m.Attributes[i] = filterpolicy.Attribute{Name: attributes[i].Name, Type: attributes[i].Type, Value: attributes[i].Text()}
	}
	var served map[recipient]bool
	if s.repeats {
		served = map[recipient]bool{}
	}
	to.raw = s.plain
	for _, sub := range s.subscriptions {
		if served[sub.recipient] {
			continue
		}
		if sub.Filter != nil {
			switch matched, err := sub.Filter.Matches(&m); {
			case err != nil:
				return to, costlyError{sub.topic.Name, sub.queueName()}
			case m.Costly() && client != nil && client.Gone():
				return to, errPublisherGone
			case !matched:
				to.filtered = true
				continue
			}
		}
		if s.repeats && sub.queue != nil {
			served[sub.recipient] = true
		}
		to.add(sub)
	}
	return to, nil
}

func (s subscription) queueName() string {
	if s.queue == nil {
		return s.Queue
	}
	return s.queue.Name()
}

// add adds a subscription that matches the message.
func (to *selected) add(sub subscription) {
	switch n := len(to.envelopes); {
	case sub.queue == nil:
		if !slices.Contains(to.undelivered, sub.topic) {
			to.undelivered = append(to.undelivered, sub.topic)
		}
	case sub.missing != "":
		letter := Envelope{Queues: []*Queue{sub.queue}, missing: sub.missing}
		if sub.Wrapped {
			letter.topic = sub.topic
		}
		to.letters = append(to.letters, letter)
	case !sub.Wrapped:
		to.raw = append(to.raw, sub.queue)
	case n > 0 && to.envelopes[n-1].topic == sub.topic: // a topic's wrapped subscriptions are adjacent
		to.envelopes[n-1].Queues = append(to.envelopes[n-1].Queues, sub.queue)
	default:
		to.envelopes = append(to.envelopes, Envelope{Queues: []*Queue{sub.queue}, topic: sub.topic})
	}
}

var errPublisherGone = fmt.Errorf("%w: the publisher disconnected while its message was being filtered", replica.ErrBusy)

// costlyError refuses a message whose filtering has reached its limit at a queue's subscription.
type costlyError struct{ topic, queue string }

func (costlyError) Unwrap() error { return route.ErrInvalidArgument }

func (e costlyError) Error() string {
	return fmt.Sprintf("%v: shorten its arrays and strings, or simplify the policies of the SNS topic '%s' (stopped at that of the queue '%s')",
		filterpolicy.ErrTooCostly, e.topic, e.queue)
}

// Select returns the queues that receive another protocol's record as it is, and its envelopes and
// dead letters for the other queues. The results do not alias the record, and the caller may append to them. The
// error wraps ErrInvalidArgument if the record passes a FIFO topic, is too costly to filter, or is
// too large to be wrapped.
func (s *Selection) Select(r *record.Record) (raw []*Queue, envelopes []Envelope, err error) {
	if s.fifo != nil {
		return nil, nil, invalidNotification("'%s' is an SNS FIFO topic, whose messages need a group: publish through SNS", s.fifo.Name)
	}
	headersOnly := *r
	headersOnly.Value = nil
	described := typedMessage(&headersOnly)
	to, err := s.match(described.Attributes, r.Value, shard.NoClient)
	if err != nil {
		return nil, nil, err
	}
	if raw, envelopes = to.raw, append(to.envelopes, to.letters...); len(raw)+len(envelopes) > 0 { // otherwise the caller counts the record as unroutable
		s.queues.countUndelivered(to.undelivered)
	}
	var wrapping *route.Exchange
	for i := range envelopes {
		if wrapping = cmp.Or(wrapping, envelopes[i].topic); envelopes[i].topic == nil {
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
	e := sqsmessage.Envelope{Subject: m.Subject, Time: s.queues.node.Clock.Now().UnixMilli()}
	if e.MessageID, err = s.queues.newMessageID(); err != nil {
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
// be the same record, once, in all of them. It fails as Selection.Select does, and also if a queue wants
// the record wrapped.
func (routes *Routes) Unwrapped(r *record.Record) ([]*Queue, error) {
	if routes.Selection == nil {
		return routes.Queues, nil
	}
	raw, envelopes, err := routes.Selection.Select(r)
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
func (x *Queues) newMessageID() (string, error) {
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
