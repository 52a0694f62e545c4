package sim

import (
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
)

// receiver polls for messages with timed leases, and settles them by lease id alone: possibly
// at a later leader, and possibly after the lease has expired.
type receiver struct {
	w      *world
	queue  *queuePlan
	name   string
	ending bool
	asking bool
	held   []*ownership
	under  int
}

func (k *receiver) begin()  { k.w.after(around(k.w.clients, k.w.o.Pace), k.tick) }
func (k *receiver) finish() { k.ending = true }

func (k *receiver) busy() string {
	w := worker{w: k.w, queue: k.queue, name: k.name, held: k.held, under: k.under}
	return w.busy()
}

func (k *receiver) tick() {
	pace := k.w.o.Pace
	if k.ending {
		pace /= 8
	}
	k.w.after(around(k.w.clients, pace), k.tick)
	if !k.asking && len(k.held) < 6 {
		k.receiveAt(k.w.servingNode())
	}
	if len(k.held) > 0 && k.under < 3 {
		k.settle()
	}
	if k.queue.settings.Delay > 0 && !k.ending && k.w.clients.IntN(32) == 0 {
		k.changeDelayAt(k.w.servingNode())
	}
}

// minQueueDelay is the shortest delay of any queue that has a delay. However the delay is
// changed, no message may be delivered sooner than this.
const minQueueDelay = 200 * time.Millisecond

// changeDelayAt changes the queue's delay through node n, which also reschedules the messages
// that are already delayed.
func (k *receiver) changeDelayAt(n *node) {
	settings := k.queue.settings
	settings.Delay <<= k.w.clients.IntN(4)
	k.w.ask(n, 0, func(b *broker.Broker, reply func(func())) {
		answer := func(err error) {
			reply(func() { k.w.note("%s sets the delay to %d ms: %v", k.name, settings.Delay, err) })
		}
		if q := b.Queue("", k.queue.name); q != nil {
			b.AlterQueue(nil, q, &metadata.QueueChange{Settings: &settings}, answer)
		} else {
			answer(nil)
		}
	}, func() {})
}

func (k *receiver) receiveAt(n *node) {
	if n.down || n.paused {
		return
	}
	k.asking = true
	h := &k.w.queues
	h.receives++
	number, declared := h.receives, h.ready
	most, wait := 1+k.w.clients.IntN(4), time.Duration(k.w.clients.IntN(2))*time.Second
	if k.ending {
		most, wait = 20, 0
	}
	until := k.w.clock.Mono() + slow(time.Duration(k.queue.leaseTime)*time.Millisecond)
	k.w.ask(n, 0, func(b *broker.Broker, reply func(func())) {
		p, q := n.process, b.Queue("", k.queue.name)
		if q == nil {
			reply(func() { k.asking = false })
			return
		}
		q.Receive(&queues.ReceiveSpec{
			Owner: k.name, Max: most, For: k.queue.leaseTime, Wait: wait,
			Done: func(ds []queues.Delivery, err error) {
				if p.over() || k.w.clock.Mono() >= until || h.superseded(ds, until) {
					ds = nil // the leases may have expired and moved to another receiver
				}
				for i := range ds {
					if o := h.deliveredTo(k.name, &ds[i], number, until); o != nil {
						k.held = append(k.held, o)
					}
				}
				// A node may list a queue before its declaration is confirmed and before its
				// shard has it, so ErrUnknownQueue is allowed until then.
				if err != nil && !isTransient(err) && !shard.IsUnreadable(err) && (declared || !is(err, broker.ErrUnknownQueue)) {
					k.w.fail("%s cannot receive: %v", k.name, err)
				}
				reply(func() { k.asking = false })
			},
		})
	}, func() { k.asking = false })
}

// settle settles some of the held messages, or silently abandons them.
func (k *receiver) settle() {
	n := k.w.servingNode()
	if n.down {
		return
	}
	count := 1 + k.w.clients.IntN(len(k.held))
	some := slices.Clone(k.held[:count])
	k.held = slices.Delete(k.held, 0, count)
	h := &k.w.queues
	if !k.ending && k.w.clients.IntN(8) == 0 {
		return // their leases expire
	}
	v := h.outcome(k.queue, k.ending)
	k.under++
	now := k.w.clock.Mono()
	ids := h.asked(v, some)
	k.w.ask(n, 0, func(b *broker.Broker, reply func(func())) {
		q := b.Queue("", k.queue.name)
		if q == nil {
			reply(func() { k.under-- })
			return
		}
		q.SettleTimedLease(v, false, ids, func(each []error, err error) {
			reply(func() {
				k.under--
				k.w.note("%s: outcome %d on %d messages from %d on: %v %v", k.name, v, len(some), some[0].id, each, err)
				if err != nil {
					return
				}
				var good []*ownership
				for i, o := range some {
					if each[i] == nil {
						good = append(good, o)
					}
				}
				h.confirmed(v, good, now)
			})
		})
	}, func() { k.under-- })
}

// scheduler lists a queue's scheduled messages, cancels some, and has others delivered at once.
type scheduler struct {
	w      *world
	queue  *queuePlan
	ending bool
	asking bool
}

func (s *scheduler) begin()  { s.w.after(around(s.w.clients, 4*s.w.o.Pace), s.tick) }
func (s *scheduler) finish() { s.ending = true }

func (s *scheduler) busy() string {
	if s.asking {
		return "a schedule is being changed"
	}
	return ""
}

func (s *scheduler) tick() {
	if s.ending {
		return
	}
	s.w.after(around(s.w.clients, 4*s.w.o.Pace), s.tick)
	n := s.w.leaderOf(s.queue)
	if n == nil || s.asking || !s.w.queues.ready {
		return
	}
	s.asking = true
	s.w.ask(n, 0, func(b *broker.Broker, reply func(func())) {
		p := n.process
		q := b.Queue("", s.queue.name)
		if q == nil {
			reply(func() { s.asking = false })
			return
		}
		q.Scheduled(0, 100, func(list []queues.Scheduled, err error) {
			if err != nil || len(list) == 0 || p.over() {
				reply(func() { s.asking = false })
				return
			}
			s.change(q, list, reply)
		})
	}, func() { s.asking = false })
}

// change cancels one scheduled message, or has it delivered at once. It runs on the leader.
func (s *scheduler) change(q *queues.Queue, list []queues.Scheduled, reply func(func())) {
	h := &s.w.queues
	x := list[s.w.clients.IntN(len(list))]
	id, err := messageAt(q.Partition(), x.Offset)
	if err != nil || id >= len(h.messages) { // the node's disk may be faulty
		reply(func() { s.asking = false })
		return
	}
	m := &h.messages[id]
	if m.cancelled {
		s.w.fail("message %d is scheduled, and was cancelled", id)
	}
	answer := func(what string, then func()) func(error) {
		return func(err error) {
			reply(func() {
				s.asking = false
				s.w.note("message %d: %s: %v", id, what, err)
				if err == nil {
					then()
				} else if !isTransient(err) && !is(err, broker.ErrNotScheduled) {
					s.w.fail("message %d: %s: %v", id, what, err)
				}
			})
		}
	}
	if s.w.clients.IntN(2) == 0 {
		m.cancelling = true
		q.CancelScheduled(nil, x, answer("cancelled", func() {
			m.cancelled = true
			s.w.cover.Cancelled++
		}))
		return
	}
	m.notBefore, m.hurried = 0, s.w.clock.Mono()
	q.DeliverNow(nil, x, answer("delivered now", func() {}))
}

// messageAt returns the number of the message at an offset.
func messageAt(p *shard.Partition, o record.Offset) (id int, err error) {
	var r shard.Result
	if err := p.LastReplica().Read(&r, o, o+1, 1, true); err != nil {
		return 0, fmt.Errorf("at offset %d: %w", o, err)
	}
	defer r.Release()
	id = -1
	for _, batch := range r.Batches {
		err = record.Records(batch, func(rec record.Record) error {
			if rec.Offset == o {
				id = int(binary.LittleEndian.Uint64(rec.Value))
			}
			return nil
		})
	}
	if id < 0 {
		return 0, fmt.Errorf("nothing at offset %d", o)
	}
	return id, err
}
