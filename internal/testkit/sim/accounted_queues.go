package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/removal"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// The targets of the accounted queues. "late-letters" is declared only in the second half of the run.
const (
	earlyLetters = "early-letters"
	lateLetters  = "late-letters"
)

// accountedQueue is a queue whose counters are compared with what its client has asked for and seen.
type accountedQueue struct {
	spec broker.QueueSpec
	// outcome is what must become of its dead letters.
	outcome removal.Outcome
	// timed makes the client take timed leases instead of opening sessions.
	timed    bool
	declared bool

	messages map[record.Offset]*accountedMessage
	// sent counts the messages that may be stored, and stored those that are known to be.
	sent, stored int64
	// purges counts the requests. purged is the sum of their answers.
	purges, purged int64
	// blindReceives counts the receives whose delivery the client may have missed.
	blindReceives int
	// floor is the account of the latest fresh read; no later one may have lower counters.
	floor removal.Account
}

// accountedMessage is the client's history of one offset.
type accountedMessage struct {
	appended   record.LogTime // 0 if the publish was not answered
	deliveries int
	// asked and confirmed are indexed by outcome.
	asked, confirmed [queues.Reject + 1]bool
	discarding       bool
	// cause is the first that a history has listed, nil before that.
	cause *removal.Cause
}

func (q *accountedQueue) message(o record.Offset) *accountedMessage {
	if q.messages[o] == nil {
		q.messages[o] = &accountedMessage{}
	}
	return q.messages[o]
}

func accountedQueues() []*accountedQueue {
	queue := func(name, target string, outcome removal.Outcome, change func(*accountedQueue, *queues.QueueSettings)) *accountedQueue {
		q := &accountedQueue{
			spec:    broker.QueueSpec{Name: name, Durable: true, Settings: queues.DefaultQueueSettings()},
			outcome: outcome, messages: map[record.Offset]*accountedMessage{},
		}
		q.spec.Settings.DeadLetter, q.spec.Settings.DeadLetterKey = target != "", target
		change(q, &q.spec.Settings)
		return q
	}
	return []*accountedQueue{
		queue("with-ttl", earlyLetters, removal.DeadLettered, func(_ *accountedQueue, s *queues.QueueSettings) { s.MessageTTL = 8000 }),
		queue("with-max-length", "", removal.Dropped, func(q *accountedQueue, s *queues.QueueSettings) {
			s.MaxLength, s.Age, q.timed = 3, 10_000, true
		}),
		queue("with-limit", "nowhere", removal.Undeliverable, func(_ *accountedQueue, s *queues.QueueSettings) { s.DeliveryLimit = 1 }),
		queue("at-least-once", lateLetters, removal.DeadLettered, func(q *accountedQueue, s *queues.QueueSettings) {
			s.MaxLength, s.DeliveryLimit, q.timed = 5, 0, true
			q.spec.Arguments = route.AppendText(nil, "x-dead-letter-strategy", "at-least-once")
		}),
	}
}

// accountant is the client of the accounted queues. It also reads the accounts, at any node.
type accountant struct {
	w       *world
	queues  []*accountedQueue
	bounded *topicPlan
	// late is set once the late target exists.
	late   bool
	ending bool
	// forgotten counts the answers about a message that a history had listed, and has dropped since.
	forgotten int
}

func (c *accountant) begin() {
	c.declare(plainQueue(earlyLetters), func() {
		for _, q := range c.queues {
			c.declare(q.spec, func() { q.declared = true })
		}
	})
	c.w.after(c.w.o.Safety/2, func() { c.declare(plainQueue(lateLetters), func() { c.late = true }) })
	c.tick()
}

func plainQueue(name string) broker.QueueSpec {
	return broker.QueueSpec{Name: name, Durable: true, Settings: queues.DefaultQueueSettings()}
}

// declare declares a queue, with as many attempts as it takes.
func (c *accountant) declare(spec broker.QueueSpec, then func()) {
	again := func() { c.w.after(around(c.w.clients, time.Second), func() { c.declare(spec, then) }) }
	c.w.ask(c.w.servingNode(), 10*time.Second, func(b *broker.Broker, reply func(func())) {
		b.DeclareQueue(nil, &spec, func(_ *queues.Queue, _ bool, err error) {
			if err != nil {
				reply(again)
				return
			}
			reply(then)
		})
	}, again)
}

func (c *accountant) finish() { c.ending = true }

// busy waits until every dead letter has left its queue, as it must now that the late target exists.
func (c *accountant) busy() string {
	if !c.late || slices.ContainsFunc(c.queues, func(q *accountedQueue) bool { return !q.declared }) {
		return "the accounted queues are not there"
	}
	for _, q := range c.queues {
		n := c.w.leaderOf(&queuePlan{name: q.spec.Name})
		if n == nil || n.broker.Queue("", q.spec.Name) == nil {
			return "nobody leads " + q.spec.Name
		}
		if waiting := n.broker.Queue("", q.spec.Name).Stats().DeadLettering; waiting > 0 && !n.damaged {
			return fmt.Sprintf("%d dead letters wait in %s", waiting, q.spec.Name)
		}
	}
	return ""
}

func (c *accountant) tick() {
	if c.ending {
		return
	}
	rng := c.w.clients
	c.w.after(around(rng, c.w.o.Pace), c.tick)
	q := c.queues[rng.IntN(len(c.queues))]
	switch n := rng.IntN(100); {
	case !q.declared:
	case n < 30:
		c.publish(q)
	case n < 70:
		c.receive(q)
	case n < 73:
		c.purge(q)
	case n < 77:
		c.discard(q)
	case n < 83:
		c.askStates(q)
	case n < 95:
		c.audit(q)
	default:
		c.auditTopic()
	}
}

// use runs a request at a random node that knows the queue.
func (c *accountant) use(q *accountedQueue, do func(b *broker.Broker, x *queues.Queue, reply func(func()))) {
	c.w.ask(c.w.servingNode(), 0, func(b *broker.Broker, reply func(func())) {
		if x := b.Queue("", q.spec.Name); x != nil {
			do(b, x, reply)
		}
	}, func() {})
}

func (c *accountant) publish(q *accountedQueue) {
	n := 1 + c.w.clients.Int64N(3)
	var builder record.Builder
	builder.Reset(record.Template(record.None))
	for range n {
		builder.Add(record.Record{Timestamp: record.NoTimestamp, Value: []byte("m")})
	}
	batch, err := builder.AppendTo(nil)
	if err != nil {
		panic(err)
	}
	c.use(q, func(b *broker.Broker, x *queues.Queue, reply func(func())) {
		q.sent += n
		b.Queues.Publish(&queues.Publish{
			Batch:   batch,
			Targets: []*queues.Queue{x},
			Info:    queues.BatchInfo{Bytes: n},
			Done: func(p *queues.Publish) {
				if p.Err != nil {
					return
				}
				reply(func() {
					q.stored += n
					for o := range record.Offset(n) {
						q.message(p.Base + o).appended = p.Time
					}
				})
			},
		})
	})
}

// receive takes one message, and accepts, rejects or returns it.
func (c *accountant) receive(q *accountedQueue) {
	v := []queues.Outcome{queues.Accept, queues.Accept, queues.Reject, queues.ReleaseCounted, queues.ReleaseCounted}[c.w.clients.IntN(5)]
	c.use(q, func(b *broker.Broker, x *queues.Queue, reply func(func())) {
		q.blindReceives++
		round := x.Round()
		// got records a delivery, and returns the function that records the result of its outcome.
		got := func(d *queues.Delivery) func(error) {
			m := q.message(d.Record.Offset)
			m.deliveries, m.asked[v] = m.deliveries+1, true
			q.blindReceives += int(x.Round()-round) - 1 // each time that it was sent again, an answer may have been lost
			return func(err error) {
				c.w.note("%s: outcome %d on offset %d: %v", q.spec.Name, v, d.Lease.Offset, err)
				reply(func() { m.confirmed[v] = m.confirmed[v] || err == nil })
			}
		}
		if q.timed {
			receiveTimed(x, v, got)
		} else {
			receiveInSession(b, x, v, got)
		}
	})
}

func receiveTimed(x *queues.Queue, v queues.Outcome, got func(*queues.Delivery) func(error)) {
	x.Receive(&queues.ReceiveSpec{Max: 1, For: 4000, Done: func(ds []queues.Delivery, _ error) {
		if len(ds) == 0 {
			return
		}
		settled := got(&ds[0])
		x.SettleTimedLease(v, true, []queues.LeaseID{ds[0].Lease}, func(each []error, err error) {
			if err == nil {
				err = each[0]
			}
			settled(err)
		})
	}})
}

func receiveInSession(b *broker.Broker, x *queues.Queue, v queues.Outcome, got func(*queues.Delivery) func(error)) {
	s := b.Queues.OpenSession()
	x.Get(s, false, nil, func(d *queues.Delivery, _ int64, ok bool, _ error) {
		if !ok {
			s.Close(nil)
			return
		}
		settled := got(new(*d))
		b.Queues.Settle(s, v, []queues.LeaseID{d.Lease}, func(err error) {
			settled(err)
			s.Close(nil)
		})
	})
}

func (c *accountant) purge(q *accountedQueue) {
	c.use(q, func(_ *broker.Broker, x *queues.Queue, reply func(func())) {
		q.purges++
		x.Purge(nil, func(n int64, err error) {
			c.w.note("%s: %d purged: %v", q.spec.Name, n, err)
			if err == nil {
				reply(func() { q.purged += n })
			}
		})
	})
}

// discard deletes one of the latest messages.
func (c *accountant) discard(q *accountedQueue) {
	o := record.Offset(max(q.stored-1-c.w.clients.Int64N(2), 0))
	c.use(q, func(_ *broker.Broker, x *queues.Queue, _ func(func())) {
		q.message(o).discarding = true
		x.Discard(nil, []record.Offset{o}, []int{1}, func(int64, error) {})
	})
}
