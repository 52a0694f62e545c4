package sns

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/broker/sqsmessage"
	"github.com/polylog-mq/polylog/internal/lib/awskey"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/route"
	"github.com/polylog-mq/polylog/internal/state/unroutable"
)

// HeaderMessageID holds the id of an SNS message without a group, which Kinesis shows as the partition
// key. SQS would show a record's key as a group, but omits this header: no attribute's name has a colon.
const HeaderMessageID = "sqs.sns:message-id"

// Notification is a message for an SNS topic.
type Notification struct {
	sqsmessage.Message
	// Subject appears only in the envelope; "" is none.
	Subject string
	// Region is the region of the topic's ARN in the envelope; "" is the topic's own.
	Region string
	// Client is the publisher's connection, as in Publish.
	Client shard.Client
}

// Notified is the result of publishing a Notification.
type Notified struct {
	MessageID string
	// SequenceNumber is set for a FIFO topic. Its 20 digits grow with each of the topic's messages.
	SequenceNumber string
	// Queues is the number of queues that the message was for. It is also set if a queue is full.
	Queues int
}

// notificationError says why a topic refuses a message, in Amazon's words where it has any.
type notificationError string

func (e notificationError) Error() string { return string(e) }
func (notificationError) Unwrap() error   { return route.ErrInvalidArgument }

func invalidNotification(format string, args ...any) error {
	return notificationError(fmt.Sprintf(format, args...))
}

// Size returns the bytes that count toward MaxNotification.
func (n *Notification) Size() int { return len(n.Body) + attributesSize(n.Attributes) }

// Check returns nil if the topic takes the notification. The error is an
// *sqsmessage.AttributeError, or wraps ErrInvalidArgument.
func (n *Notification) Check(topic *route.Exchange) error {
	switch {
	case len(n.Body) == 0:
		return notificationError("Empty message")
	case n.Size() > MaxNotification:
		return invalidNotification("Message too long: with its attributes it has at most %d bytes", MaxNotification)
	case !sqsmessage.IsText(n.Body):
		return notificationError("Message: " + sqsmessage.InvalidCharacters)
	case utf8.RuneCountInString(n.Subject) > maxSubject ||
		strings.ContainsFunc(n.Subject, unicode.IsControl) || !sqsmessage.IsText([]byte(n.Subject)):
		return invalidNotification("Subject: it has at most %d characters, and no line breaks or control characters", maxSubject)
	case len(n.Attributes) > maxNotificationAttributes:
		return invalidNotification("MessageAttributes: a message has at most %d", maxNotificationAttributes)
	}
	for i := range n.Attributes {
		if err := n.Attributes[i].Check(); err != nil {
			return err
		}
	}
	return n.CheckIDs(topic)
}

// CheckIDs is the part of Check about the group and the deduplication id.
func (n *Notification) CheckIDs(topic *route.Exchange) error {
	const form = " can only include alphanumeric and punctuation characters. 1 to 128 in length."
	switch {
	case topic.FIFO && n.Group == nil:
		return notificationError("The MessageGroupId parameter is required for FIFO topics")
	case n.Group != nil && !awskey.IsGroupID(n.Group):
		return notificationError("MessageGroupId" + form)
	case n.Deduplication != nil && !topic.FIFO:
		return notificationError("MessageDeduplicationId Reason: The request includes MessageDeduplicationId parameter that is not valid for this topic type")
	case n.Deduplication != nil && !awskey.IsGroupID(n.Deduplication):
		return notificationError("MessageDeduplicationId" + form)
	case n.Deduplication == nil && topic.FIFO && !strings.EqualFold(topic.Arguments.SNSAttribute(route.ContentBasedDeduplication), "true"):
		return notificationError("The topic should either have ContentBasedDeduplication enabled or MessageDeduplicationId provided explicitly")
	}
	return nil
}

// Notify publishes a notification to an SNS topic. done is called once, as Publish.Done is, and
// without an error only if the message is durable in every queue that it is for. After an error
// some of them may have it. Each queue recognizes the repeats of a FIFO topic's message by itself,
// so a retry reaches just the others. n must not be modified until done is called.
//
// Notify blocks as Publish does with shard.CurrentSchemas, and done must not call it. Errors: those
// of Check and Publish.Err, ErrUnknownExchange, ErrResharded.
func (x *Service) Notify(topic *route.Exchange, n *Notification, done func(Notified, error)) {
	switch o, err := x.selectTargets(topic, n); {
	case err != nil:
		done(Notified{}, err)
	case topic.FIFO:
		o.publishInOrder(done)
	default:
		o.publish(done)
	}
}

// outgoing is a notification whose queues are chosen.
type outgoing struct {
	service  *Service
	topic    *route.Exchange
	message  sqsmessage.Message
	envelope sqsmessage.Envelope
	client   shard.Client
	selected
	// candidates is the number of queues before filtering.
	candidates int
	// dedupKey is set for a FIFO topic, and formerKey if the queues may know the message by its key in the scope Topic.
	dedupKey, formerKey [16]byte
	// order is set for a FIFO topic's message that has a claim and several queues.
	order *shard.Order
}

// selectTargets checks a notification, applies the filter policies, and gives it a new id.
func (x *Service) selectTargets(topic *route.Exchange, n *Notification) (*outgoing, error) {
	routes, err := x.routeNotification(topic, n)
	if err != nil {
		return nil, err
	}
	o := &outgoing{
		service: x, topic: topic, message: n.Message, client: n.Client, selected: selected{raw: routes.Queues}, candidates: len(routes.Queues),
		envelope: sqsmessage.Envelope{Region: n.Region, Subject: n.Subject, Time: x.node.Clock.Now().UnixMilli()},
	}
	if routes.Selection != nil {
		if o.selected, err = match(routes.Selection, n.Attributes, n.Body, n.Client); err != nil {
			return nil, err
		}
	}
	o.envelope.MessageID, err = x.newMessageID()
	return o, err
}

// build returns the message's forms with its present id and sequence number, and the publishes that they need.
func (o *outgoing) build() (forms []Envelope, parts []notifyPart, err error) {
	forms = slices.Concat(o.envelopes, o.letters)
	for i := range forms {
		if forms[i].topic != nil {
			forms[i].wrap(o.envelope, &o.message)
		} else {
			forms[i].Record = withMessageID(o.message.Record(o.envelope.Time), o.envelope.MessageID)
		}
	}
	if forms, err = appendRawForms(forms, o.raw, &o.message, &o.envelope); err != nil {
		return nil, nil, err
	}
	key := o.message.Group
	if key == nil {
		key = []byte(o.envelope.MessageID) // random, so that messages without a group spread
	}
	parts, err = o.service.placeForms(o.topic, forms, key)
	return forms, parts, err
}

// publish checks and publishes the message. It may block.
func (o *outgoing) publish(done func(Notified, error)) {
	forms, parts, err := o.build()
	if err == nil {
		err = CheckForms(forms, shard.CurrentSchemas)
	}
	if err != nil {
		done(Notified{}, err)
		return
	}
	o.publishParts(parts, shard.CurrentSchemas, done)
}

// countUnroutable counts the message if it misses a subscription, or has no queue at all.
func (o *outgoing) countUnroutable(hasQueues bool) {
	switch d := o.service.meta; {
	case o.undelivered != nil:
		o.service.countUndelivered(o.undelivered)
	case o.candidates == 0 && !o.filtered:
		d.CountUnroutable(o.topic.Tenant, o.topic.Name, nil, unroutable.Dropped)
	case !hasQueues:
		d.CountUnroutable(o.topic.Tenant, o.topic.Name, nil, unroutable.Filtered)
	}
}

// appendRawForms appends the records for the queues that receive a message without its envelope e.
func appendRawForms(forms []Envelope, raw []*queues.Queue, m *sqsmessage.Message, e *sqsmessage.Envelope) ([]Envelope, error) {
	if slices.ContainsFunc(raw, isFederationQueue) {
		links := slices.DeleteFunc(slices.Clone(raw), func(q *queues.Queue) bool { return !isFederationQueue(q) })
		r := m.FederatedRecord(e)
		r.Headers.Add(HeaderMessageID, []byte(e.MessageID)) // also with a group, since the key does not cross the link
		if size := r.MaxSize() - len(r.Value); size > maxFederatedHeaders {
			return nil, invalidNotification("MessageAttributes: they take %d bytes, and the topic's federation link carries at most %d: move large values to the message",
				size, maxFederatedHeaders)
		}
		forms = append(forms, Envelope{Record: r, Queues: links})
		raw = slices.DeleteFunc(slices.Clone(raw), isFederationQueue)
	}
	if len(raw) > 0 {
		forms = append(forms, Envelope{Record: withMessageID(m.Record(e.Time), e.MessageID), Queues: raw})
	}
	return forms, nil
}

// CheckForms returns why a queue's settings refuse its form of a message, as Publish.Err would, or nil. The forms are
// published separately, so without this check each retry of a refused message would add a copy of the other forms.
// It blocks only with shard.CurrentSchemas, and retains nothing.
func CheckForms(forms []Envelope, schemas shard.SchemaCheck) error {
	if len(forms) < 2 {
		return nil // Publish checks all of its targets first
	}
	return checkEachForm(forms, schemas)
}

func checkEachForm(forms []Envelope, schemas shard.SchemaCheck) error {
	for i := range forms {
		batch, err := queues.BatchOf(forms[i].Record)
		if err != nil {
			return err
		}
		if err := queues.CheckBatch(batch, forms[i].Queues, schemas); err != nil && !errors.Is(err, shard.ErrSchemaUnconfirmed) {
			return err
		}
	}
	return nil
}

func isFederationQueue(q *queues.Queue) bool {
	d := q.Definition()
	return d != nil && d.Arguments.Text("x-internal-purpose") == "federation"
}

// withMessageID adds HeaderMessageID to a record without a key.
func withMessageID(r record.Record, id string) record.Record {
	if r.Key == nil {
		r.Headers.Add(HeaderMessageID, []byte(id))
	}
	return r
}

// routeNotification checks a notification and returns its candidate queues. In a target of several
// partitions, the candidate is an arbitrary one; see placeForms.
func (x *Service) routeNotification(topic *route.Exchange, n *Notification) (queues.Routes, error) {
	if err := n.Check(topic); err != nil {
		return queues.Routes{}, err
	}
	var headers route.Table // for headers exchanges that are bound to the topic
	for _, a := range n.Attributes {
		headers = route.AppendText(headers, a.Name, string(a.Value))
	}
	routes, err := x.queueHooks.RouteOnce(topic.Tenant, topic.Name, headers)
	if s := routes.Selection; s != nil && s.FIFO != nil && !topic.FIFO {
		return routes, invalidNotification("TopicArn: the standard topic '%s' is bound to the FIFO topic '%s'; remove that binding",
			topic.Name, s.FIFO.Name)
	}
	return routes, err
}

// publishParts publishes the parts of a message, and passes done the result when all have answered.
func (o *outgoing) publishParts(parts []notifyPart, schemas shard.SchemaCheck, done func(Notified, error)) {
	o.countUnroutable(len(parts) > 0)
	result := Notified{MessageID: o.envelope.MessageID, SequenceNumber: o.envelope.SequenceNumber}
	done = o.service.Counts.counting(o.candidates, done)
	for i := range parts {
		result.Queues += len(parts[i].queues)
	}
	answered := shard.Gather(len(parts), func(err error) { done(result, err) })
	for i := range parts {
		r, c := &parts[i].form.Record, parts[i].fence
		c.DedupKey = o.keyOf(parts[i].form)
		if c.DedupKey == o.dedupKey {
			c.FormerKey = o.formerKey
		}
		c.Order = o.order
		batch, err := queues.BatchOf(*r)
		if err != nil {
			answered(err)
			continue
		}
		o.service.queues.Publish(&queues.Publish{
			Batch: batch, Targets: parts[i].queues, Info: queues.BatchInfo{Bytes: int64(len(r.Value))},
			Conditions: c, Schemas: schemas, Client: o.client, Done: func(p *queues.Publish) { answered(namedError(p)) },
		})
	}
}

// namedError returns p.Err with the name of the queue that caused it. A refusal by a queue's settings
// has the name already, and one by this node concerns no particular queue.
func namedError(p *queues.Publish) error {
	if errors.Is(p.Err, route.ErrUnknownQueue) { // a deleted queue is no subscriber, and a retry would repeat the other parts
		return nil
	}
	if e, ok := errors.AsType[*shard.TargetError](p.Err); ok {
		for _, q := range p.Targets {
			if q.ID() == e.Target {
				return deliveryError(q, p.Err)
			}
		}
	}
	return p.Err
}

func deliveryError(q *queues.Queue, err error) error {
	return fmt.Errorf("delivery to the subscribed queue %q failed: %w", q.Name(), err)
}
