package console

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/protocol/amqp"
	"github.com/polylog-mq/polylog/internal/record"
)

// queuePage is one queue.
type queuePage struct {
	*queueRow
	Headline, Why  string
	Rates, Waiting *chart
	Consumers      []consumerRow
	From           []bindingRow
	Settings       []setting
	Policy         string
	Target         string // where its dead letters go
	Delayed        []queues.Scheduled
	Size           int64
	Durable        bool
	Kind           string
	KafkaName      string // set if it differs from the queue's name
	MayRead        bool
	MayWrite       bool
	MayAlter       bool
	NextDelayed    string
}

// consumerRow is a consumer of a queue.
type consumerRow struct {
	Client, Address, Tag string
	Connection           string
	Holds                int // messages that its channel has not acknowledged
	Prefetch             int
	NoAck                bool
	Since                time.Time
}

// bindingRow is a binding that leads to a queue.
type bindingRow struct{ Exchange, Key string }

func queueView(q *request) (*view, error) {
	name := q.FormValue("name")
	x := q.b.Queue(q.vhost, name)
	if x == nil || x.Definition() == nil {
		return nil, missing("queue", name)
	}
	if err := q.mayLook(name); err != nil {
		return nil, err
	}
	p := &queuePage{
		queueRow: q.judge(x), Size: x.Partition().Size(), Durable: x.Definition().Durable, Kind: "queue",
		MayRead: q.mayRead(name) == nil, MayWrite: q.mayWrite(name) == nil, MayAlter: q.may(alterQueue.action, alterQueue.on, name) == nil,
	}
	if x.IsStream() {
		p.Kind = "stream"
	}
	if alias := x.Topic().Spelled; alias != nil {
		p.KafkaName = alias.Name
	}
	p.Oldest = q.oldest(p.queueRow)
	p.explain()
	q.c.history.draw(x.ID(), func(t *trace) {
		if p.Rates = t.chart("/s", "in", "acknowledged", "redelivered"); p.Rates != nil {
			p.Waiting = t.chart("msg", "", "", "", "unacknowledged", "ready")
		}
	})
	p.Consumers = q.consumersOf(x)
	return &view{page: "queue", Title: name, Data: p}, p.look(q, x)
}

// look fetches the details that need a call to the broker.
func (p *queuePage) look(q *request, x *queues.Queue) error {
	bindings, err := await(q, func(done func([]bindingRow, error)) {
		q.b.Metadata.BindingsTo(q.vhost, p.Name, false, func(all iter.Seq[metadata.Binding]) {
			var list []bindingRow
			for b := range all {
				if len(list) < pageRows {
					list = append(list, bindingRow{b.Source, b.Key})
				}
			}
			done(list, nil)
		})
	})
	if err != nil {
		return err
	}
	p.From = bindings
	p.Policy, err = await(q, func(done func(string, error)) {
		q.b.PoliciesOf([]*queues.Queue{x}, func(user, operator []*metadata.Policy) {
			var names []string
			for _, policy := range slices.Concat(user, operator) {
				if policy != nil {
					names = append(names, policy.Name)
				}
			}
			done(strings.Join(names, ", "), nil)
		})
	})
	if err != nil {
		return err
	}
	s := x.Settings()
	if s == nil { // a stream has no queue settings
		return nil
	}
	p.Settings, p.Target = settingsOf(s, x.OwnSettings()), deadTargetName(s)
	if p.Scheduled == 0 {
		return nil
	}
	if p.Delayed, err = await(q, func(done func([]queues.Scheduled, error)) { x.Scheduled(0, 20, done) }); err == nil && len(p.Delayed) > 0 {
		p.NextDelayed = span(time.Until(time.UnixMilli(p.Delayed[0].At)))
	}
	return err
}

// explain writes the headline.
func (p *queuePage) explain() {
	v := p.Verdict
	switch {
	case p.Dies != nil:
		p.Headline, p.Why = count(p.Dies.Count, "dead letter")+".", capital(p.Dies.Why)+". They are kept in "+p.Dies.Target+"."
	case p.Dead:
		p.Headline = "Holds " + count(p.Ready+p.Unacked, "dead letter") + "."
	case v.Word == "Keeping up" && p.Ready == 0:
		p.Headline = "Keeping up: no messages are ready."
	case v.Word == "Keeping up":
		p.Headline, p.Why = "Keeping up.", "The oldest message has waited for "+span(p.Oldest)+"."
	case v.Word == "Stream":
		p.Headline = "A stream: reading does not remove its messages."
	case v.Why != "":
		p.Headline, p.Why = v.Word+": "+v.Why+".", p.Explain
	default:
		p.Headline = v.Word + "."
	}
}

// connections asks the AMQP server for its connections.
func (q *request) connections() []amqp.ConnectionInfo {
	s := q.c.node.AMQP()
	if s == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(q.Context(), connectionsTime)
	defer cancel()
	return s.Connections(ctx)
}

// consumersOf lists a queue's AMQP consumers.
func (q *request) consumersOf(x *queues.Queue) (all []consumerRow) {
	if x.Stats().Consumers == 0 {
		return nil
	}
	for _, c := range q.connections() {
		if c.Vhost != x.Tenant() {
			continue
		}
		for _, ch := range c.Channels {
			for _, consumer := range ch.Consumers {
				if consumer.Queue == x.Name() {
					all = append(all, consumerRow{
						Client: ops.AMQPClientName(&c), Address: hostOf(c.Client), Tag: consumer.Tag, Connection: c.Name, Holds: ch.Unacked,
						Prefetch: consumer.Prefetch, NoAck: consumer.NoAck, Since: c.Since,
					})
				}
			}
		}
	}
	slices.SortFunc(all, func(a, b consumerRow) int { return cmp.Or(compareNames(a.Client, b.Client), cmp.Compare(a.Tag, b.Tag)) })
	return all
}

// newQueue declares a queue, and optionally its dead-letter queue.
func newQueue(q *request) (*view, error) {
	name := strings.TrimSpace(q.FormValue("name"))
	limit, err := q.number("limit", -1, 1, math.MaxInt32)
	if err != nil {
		return nil, err
	}
	s := queues.DefaultQueueSettings()
	s.DeliveryLimit = int32(limit)
	if q.FormValue("failed") != "" {
		s.DeadLetter, s.DeadLetterKey = true, name+".failed"
		if err := q.may(createQueue.action, createQueue.on, s.DeadLetterKey); err != nil {
			return nil, err
		}
		if err := q.declare(s.DeadLetterKey, queues.DefaultQueueSettings()); err != nil {
			return nil, err
		}
	}
	if err := q.declare(name, s); err != nil {
		return nil, err
	}
	return q.done("queue", []string{"name", name}, "The queue %s was created.", name)
}

// declare creates a queue as an AMQP client would. The settings are stored as arguments, so a
// client can redeclare the queue with the same arguments.
func (q *request) declare(name string, s queues.QueueSettings) error {
	spec := &broker.QueueSpec{Tenant: q.vhost, Name: name, Durable: true, Arguments: argumentsOf(&s)}
	if err := amqp.CompleteQueue(q.b, spec, "queue '"+name+"'"); err != nil {
		return wrong("%w", err)
	}
	_, err := await(q, func(done func(bool, error)) {
		q.b.DeclareQueue(spec, func(_ *queues.Queue, created bool, err error) { done(created, err) })
	})
	return err
}

// theQueue returns the queue that an action is about.
func (q *request) theQueue() (*queues.Queue, error) {
	if x := q.b.Queue(q.vhost, q.FormValue("name")); x != nil {
		return x, nil
	}
	return nil, missing("queue", q.FormValue("name"))
}

func purge(q *request) (*view, error) {
	x, err := q.theQueue()
	if err != nil {
		return nil, err
	}
	n, err := await(q, x.Purge)
	if err != nil {
		return nil, err
	}
	return q.done("queue", []string{"name", x.Name()}, "%s deleted.", capital(count(n, "message")))
}

func removeQueue(q *request) (*view, error) {
	x, err := q.theQueue()
	if err != nil {
		return nil, err
	}
	n, err := await(q, func(done func(int64, error)) { q.b.DeleteQueue(x, false, false, done) })
	if err != nil {
		return nil, err
	}
	return q.done("queues", nil, "The queue %s was deleted, with %s.", x.Name(), count(n, "message"))
}

// deliver makes a scheduled message due immediately, or cancels it.
func deliver(q *request) (*view, error) {
	x, err := q.theQueue()
	if err != nil {
		return nil, err
	}
	at, errA := q.number("at", 0, 0, math.MaxInt64)
	offset, errO := q.number("offset", 0, 0, math.MaxInt64)
	level, errL := q.number("level", 0, 0, math.MaxUint8)
	for _, err := range []error{errA, errO, errL} {
		if err != nil {
			return nil, err
		}
	}
	m := queues.Scheduled{At: at, Offset: record.Offset(offset), Priority: uint8(level)}
	change, did := x.DeliverNow, "is ready for delivery"
	if q.FormValue("do") == "cancel" {
		change, did = x.CancelScheduled, "was cancelled"
	}
	if err := wait(q, func(done func(error)) { change(m, done) }); err != nil {
		return nil, err
	}
	return q.done("queue", []string{"name", x.Name()}, "Message %d %s.", offset, did)
}

// deadTargetName says where the dead letters of a queue go.
func deadTargetName(s *queues.QueueSettings) string {
	switch {
	case !s.DeadLetter:
		return ""
	case s.DeadLetterExchange == "" && !s.KeepKeys:
		return s.DeadLetterKey
	case s.KeepKeys:
		return fmt.Sprintf("exchange %s", s.DeadLetterExchange)
	}
	return fmt.Sprintf("exchange %s, key %s", s.DeadLetterExchange, s.DeadLetterKey)
}
