package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
)

// sealBugs names the scenario that is written to catch each planted bug of conditional deletions.
var sealBugs = map[fault.Bug]string{fault.SealIgnoresEnd: "conditional-deletions"}

// emptyDeleter lets a publish race with the deletion of its queue if that is empty, each at any node. Nothing consumes
// the queue, so it must outlast an acknowledged message. A declaration finds that out; it also shows that no queue
// stays sealed, because it would wait for that queue's deletion.
type emptyDeleter struct {
	w      *world
	rounds int
	doing  string // "" between rounds
	ending bool
}

func (c *emptyDeleter) begin()  { c.round() }
func (c *emptyDeleter) finish() { c.ending = true }

func (c *emptyDeleter) busy() string {
	if c.doing == "" || slices.ContainsFunc(c.w.nodes, func(n *node) bool { return n.damaged }) {
		return ""
	}
	return "the client of conditional deletions is still " + c.doing
}

// round takes a new name, so that late requests of earlier rounds do no harm.
func (c *emptyDeleter) round() {
	c.doing = ""
	if c.ending {
		return
	}
	w := c.w
	c.rounds++
	name := fmt.Sprint("if-empty-", c.rounds)
	c.declare(name, func(bool) {
		c.race(name, func(acked, deleted bool) {
			c.declare(name, func(created bool) {
				switch {
				case acked && (created || deleted):
					w.fail("%s was deleted as empty, with an acknowledged message", name)
				case acked:
					w.cover.KeptIfEmpty++
				case deleted:
					w.cover.DeletedIfEmpty++
				}
				c.use(name, func(b *broker.Broker, q *queues.Queue, done func(error)) {
					b.DeleteQueue(nil, q, false, false, func(_ int64, err error) { done(err) })
				}, func(error) { w.after(around(w.clients, 300*time.Millisecond), c.round) })
			})
		})
	})
}

// declare declares a queue, with as many attempts as it takes.
func (c *emptyDeleter) declare(name string, then func(created bool)) {
	w := c.w
	c.doing = "declaring " + name
	again := func() { w.after(around(w.clients, 400*time.Millisecond), func() { c.declare(name, then) }) }
	w.ask(w.servingNode(), 5*time.Second, func(b *broker.Broker, reply func(func())) {
		b.DeclareQueue(nil, new(plainQueue(name)), func(_ *queues.Queue, created bool, err error) {
			if err != nil {
				reply(again)
				return
			}
			reply(func() { then(created) })
		})
	}, again)
}

// race sends both requests within the time of a few commits, and reports which of them have succeeded.
func (c *emptyDeleter) race(name string, then func(acked, deleted bool)) {
	w, left := c.w, 2
	c.doing = "racing for " + name
	var acked, deleted bool
	start := func(what string, succeeded *bool, do func(*broker.Broker, *queues.Queue, func(error))) {
		w.after(upTo(w.clients, 4*(w.o.SyncTime+w.o.NetDelay)), func() {
			c.use(name, do, func(err error) {
				w.note("%s %s: %v", what, name, err)
				*succeeded = err == nil
				left--
				if left == 0 {
					then(acked, deleted)
				}
			})
		})
	}
	start("publishing to", &acked, func(b *broker.Broker, q *queues.Queue, done func(error)) {
		batch := batchWith(record.Template(record.None), name)
		b.Queues.Publish(&queues.Publish{Batch: batch, Targets: []*queues.Queue{q}, Done: func(p *queues.Publish) { done(p.Err) }})
	})
	start("deleting", &deleted, func(b *broker.Broker, q *queues.Queue, done func(error)) {
		b.DeleteQueue(nil, q, false, true, func(_ int64, err error) { done(err) })
	})
}

// use sends one request about a queue to any node.
func (c *emptyDeleter) use(name string, do func(*broker.Broker, *queues.Queue, func(error)), answered func(error)) {
	c.w.ask(c.w.servingNode(), 0, func(b *broker.Broker, reply func(func())) {
		done := func(err error) { reply(func() { answered(err) }) }
		if q := b.Queue("", name); q != nil {
			do(b, q, done)
			return
		}
		done(broker.ErrUnknownQueue)
	}, func() { answered(broker.ErrUnknownFate) })
}

// deleteConditionally runs the client alone. A leader that has just applied a seal loses its power every few seconds.
func (w *world) deleteConditionally() {
	c, rested, crashes := &emptyDeleter{w: w}, time.Duration(0), 0
	w.actors = append(w.actors, c)
	c.begin()
	w.every(time.Millisecond, func() {
		for _, n := range w.nodes {
			if w.healed || w.clock.Mono() < rested || n.down || !n.listened {
				continue
			}
			q := n.broker.Queue("", fmt.Sprint("if-empty-", c.rounds))
			if q == nil || q.Partition().Leader() != n.id || q.Partition().Replica() == nil {
				continue
			}
			if state := q.Partition().Replica().State(); state != nil && state.Sealed() {
				rested, crashes = w.clock.Mono()+15*time.Second, crashes+1
				w.disturb(3 * time.Second)
				n.powerOff()
				w.after(3*time.Second, n.restart)
			}
		}
	})
	w.expect("both requests have won races, and leaders have failed after a seal", func() bool {
		return w.cover.KeptIfEmpty > 0 && w.cover.DeletedIfEmpty > 0 && crashes > 1
	})
}
