package queues

import (
	"errors"
	"sync"
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/broker/guard"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/removal"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/lease"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// Session owns leases. It is an AMQP channel, or a connection of another protocol. When it
// ends, its unsettled records are requeued at their original positions. Its methods may be
// called from any goroutine.
type Session struct {
	number uint64
	ended  atomic.Bool
	// remote is set if it is a proxy for origin, a session of another node.
	remote bool
	origin SessionID
	// timedOut is the function set by OnTimeout.
	timedOut atomicptr.Pointer[func(*Queue)]

	mu sync.Mutex
	// shards are the shards that have state for the session.
	shards map[record.ShardID]*shardQueues
}

// OpenSession creates a session. It costs nothing until it consumes.
func (x *Queues) OpenSession() *Session {
	return &Session{number: x.opened.Add(1), shards: map[record.ShardID]*shardQueues{}}
}

// Number returns the session's number, which is unique until the node restarts; 0 for a nil
// session.
func (s *Session) Number() uint64 {
	if s == nil {
		return 0
	}
	return s.number
}

// OnTimeout sets the function called when the session has held a record of a
// queue for longer than the queue's ConsumerTimeout: it has lost its leases in
// that queue, its consumers there have ended (ErrConsumerTimeout), and its
// other queues are unaffected. fn runs on the shard's loop and must not block.
func (s *Session) OnTimeout(fn func(*Queue)) { atomicptr.Store(&s.timedOut, &fn) }

// Close ends the session: its consumers are canceled without a Cancelled callback, and its
// leases are released. done may be nil; it is called, possibly before Close returns, when other
// consumers can have the records. After Close no delivery to the session starts.
func (s *Session) Close(done func()) {
	s.mu.Lock()
	s.ended.Store(true)
	shards := s.shards
	s.shards = nil
	s.mu.Unlock()
	left := int32(len(shards))
	if left == 0 && done != nil {
		done()
	}
	waiting := &atomic.Int32{}
	waiting.Store(left)
	for _, id := range shard.SortedKeys(shards) {
		q := shards[id]
		q.shard.Post(func() {
			q.forwarder.endSession(s, func() {
				if waiting.Add(-1) == 0 && done != nil {
					done()
				}
			})
		})
	}
}

// join registers a shard with the session, and returns false if the session has ended.
func (s *Session) join(q *shardQueues, id record.ShardID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ended.Load() {
		return false
	}
	s.shards[id] = q
	return true
}

// Delivery is one record delivered to a consumer.
type Delivery struct {
	// Lease identifies the delivery for settling. With NoAck the broker settles the
	// record itself.
	Lease LeaseID
	// Record is the record with its offset. Its bytes are valid only until the function that
	// received the delivery returns.
	Record record.Record
	// Redelivered means that the record may have been delivered before.
	Redelivered bool
	// Attempts is how often the record was returned to the queue, not counting plain releases.
	Attempts int32
	// Priority is the record's priority in the queue.
	Priority uint8
	// First is when a Receive first returned the record, 0 if unknown. Deliveries to consumers
	// do not set it.
	First record.LogTime
	// Annotations are those of the record's latest SettleAnnotated in this queue, or empty. They are
	// read-only, and valid for as long as the bytes of Record.
	Annotations []byte
}

// ConsumerSpec describes a consumer.
type ConsumerSpec struct {
	Session *Session
	// Guard is checked before each record is taken, and may be nil. Its refusal ends the consumer.
	Guard *guard.Guard
	// Exclusive makes this the queue's only consumer; a conflict fails with ErrExclusive.
	Exclusive bool
	// NoAck settles every record as it is delivered.
	NoAck bool
	// Priority is the consumer's priority. A consumer gets records only while no consumer with
	// a higher priority has credit.
	Priority int32
	// Credit is the initial number of records that may be delivered; negative means unlimited.
	// Grant adds to it.
	Credit int32
	// Deliver receives one or more deliveries. It is called on the shard's loop, must not
	// block, and must copy any bytes that it retains.
	Deliver func([]Delivery)
	// Cancelled is called once, on the shard's loop, if the consumer ends
	// otherwise than by Cancel or by the end of its session: ErrUnknownQueue
	// (deleted), ErrNotLeader, or the refusal of its Guard. It may be nil.
	Cancelled func(reason error)
}

// Consumer is a consumer of a queue. Its methods may be called from any
// goroutine.
type Consumer struct {
	queue *Queue
	spec  ConsumerSpec
	epoch uint64 // see epochs.go

	// Only the shard's loop uses the remaining fields.

	// number identifies the consumer among this node's clients; it is 0 for a consumer that a
	// proxy created. credit is the remaining credit, negative for unlimited, while the consumer
	// has no local dispatcher. onAttach is called when the consumer first attaches to the
	// leader, whichever node that is.
	number   uint64
	credit   int64
	onAttach func(*Consumer, error)
	// debt is described in credit_debt.go. limited is set once Limit was called.
	debt    int64
	limited bool
	// latest is a lease from the consumer's latest delivery, if its queue is strict.
	latest LeaseID
	// drainCall is set at the consumer's node during a Drain, and creditDrain at the leader.
	drainCall   *drainCall
	creditDrain *creditDrain

	lease      lease.Consumer
	dispatcher *dispatcher // nil before it consumes and after it has ended
	out        []Delivery
	cancelled  bool
}

// consume attaches a consumer, with its current credit, to this node's dispatcher.
func (q *Queue) consume(c *Consumer, done func(error)) {
	spec := &c.spec
	q.owner.withDispatcher(q, spec.Session, done, func(d *dispatcher) {
		if c.cancelled || c.dispatcher != nil { // cancelled, or attached twice, while this was posted
			return
		}
		d.displaceBefore(c.epoch)
		h := d.holder(spec.Session)
		c.lease = lease.Consumer{
			Holder: &h.Holder, Exclusive: spec.Exclusive, NoAck: spec.NoAck, Priority: spec.Priority, User: c,
		}
		if err := d.Add(&c.lease, c.credit); err != nil {
			done(ErrExclusive)
			return
		}
		c.dispatcher, h.epoch = d, c.epoch
		done(nil)
		d.workNow()
		if c.creditDrain != nil {
			d.beginCreditDrain(c.creditDrain)
		}
	})
}

// withDispatcher runs a queue operation on the shard's loop, or calls refuse() with the reason
// why it cannot run. The session may be nil. If the partition has no lease set, one is created.
func (q *shardQueues) withDispatcher(queue *Queue, session *Session, refuse func(error), fn func(*dispatcher)) {
	if q.shard.Closed() || session != nil && !session.join(q, queue.part.Shard()) {
		refuse(replica.ErrStopped)
		return
	}
	queue.Use()
	q.shard.PostAfterCommitted(func() {
		p := queue.part
		switch {
		case session != nil && session.ended.Load():
			refuse(replica.ErrStopped)
		case p.Deleted():
			refuse(route.ErrUnknownQueue)
		case !q.shard.Leads():
			refuse(replica.ErrNotLeader)
		case p.LastReplica().State() == nil, queue.suspended():
			q.refuseUnknown(refuse)
		case queue.sealing:
			queue.afterSeal = append(queue.afterSeal, func() { q.withDispatcher(queue, session, refuse, fn) })
		case queue.dispatcher == nil:
			q.openSet(queue, refuse, func() { q.withDispatcher(queue, session, refuse, fn) })
		default:
			fn(queue.dispatcher)
		}
	})
}

// grant implements Consumer.Grant at the leader, on the shard's loop. c.limit and c.cancel do
// the same for Limit and Cancel.
func (c *Consumer) grant(n int64) {
	if d := c.dispatcher; d != nil {
		d.Grant(&c.lease, n)
		d.workNow()
	} else if c.number == 0 { // a proxy's consumer that is not attached yet
		c.credit += n
	}
}

func (c *Consumer) limit(n int64) {
	if d := c.dispatcher; d != nil {
		d.Limit(&c.lease, n)
		d.workNow()
	} else {
		c.credit = n
	}
}

func (c *Consumer) cancel(done func()) {
	c.cancelled = true
	if d := c.dispatcher; d != nil {
		c.dispatcher = nil
		d.Remove(&c.lease)
		d.releasePending(c)
		d.workNow()
	}
	done()
}

// Active reports whether the consumer may get records: not while another one is its
// queue's single active consumer.
func (c *Consumer) Active() bool {
	single := atomicptr.Load(&c.queue.singleActive)
	return single == nil || single == c
}

// Queue returns the consumer's queue.
func (c *Consumer) Queue() *Queue { return c.queue }

// get is Get at the leader.
func (q *Queue) get(s *Session, noAck bool, g *guard.Guard, done func(d *Delivery, remaining int64, ok bool, err error)) {
	q.notePoll()
	q.owner.withDispatcher(q, s, func(err error) { done(nil, 0, false, err) }, func(d *dispatcher) {
		h := d.holder(s)
		d.requests = append(d.requests, &request{consumer: lease.Consumer{Holder: &h.Holder, NoAck: noAck}, guard: g, done: done})
		d.workNow()
	})
}

// Settle applies an outcome to leased records of any queues. Leases that the session does not
// hold are ignored. The slice is not retained. done, if not nil, is called when the outcome is
// committed in all shards; without it the outcomes still reach the log, in order, with the next
// commit. Errors: ErrNotLeader and ErrUnknownFate (the record may be redelivered).
func (x *Queues) Settle(s *Session, v Outcome, leases []LeaseID, done func(error)) {
	byShard := map[*shardQueues][]LeaseID{}
	var shards []*shardQueues
	var at *shardQueues
	var last record.PartitionID
	for _, id := range leases {
		if at == nil || id.Partition != last {
			at, last = x.shardOf(id.Partition), id.Partition
		}
		if at == nil {
			continue
		}
		if byShard[at] == nil {
			shards = append(shards, at)
		}
		byShard[at] = append(byShard[at], id)
	}
	var all func(error)
	if done != nil {
		all = shard.Gather(len(shards), done)
	}
	for _, q := range shards {
		ids := byShard[q]
		q.shard.Post(func() { q.forwarder.settle(s, v, ids, nil, all) })
	}
}

// shardOf returns the queues of the shard that a partition is in, nil if it is not
// known.
func (x *Queues) shardOf(id record.PartitionID) *shardQueues {
	if s := x.node.ShardOf(id); s != nil {
		return queuesIn(s)
	}
	return nil
}

// applyOutcomes applies a session's outcome to leases, on the shard's loop. It reports whether
// the session had lost one of the leases through a leader change or a broken connection.
func (q *shardQueues) applyOutcomes(s *Session, v Outcome, ids []LeaseID) (lost bool) {
	var d *dispatcher
	var h *holder
	for i, id := range ids {
		if i == 0 || id.Partition != ids[i-1].Partition {
			h = nil
			d = q.dispatcherOf(id.Partition)
			if d != nil {
				h = d.holders[s.number]
			}
		}
		if h != nil && d.Settle(&h.Holder, id, v) {
			d.queue.stats.settled.Add(1)
			q.touch(d)
		} else if id.Term != q.shard.Term() || s.remote && d != nil {
			lost = true
		}
	}
	q.runTouched()
	return lost
}

// commitOutcomes is like applyOutcomes, and calls done when the outcomes are committed. If
// urgent is true, the report is sent at once. After ErrNotLeader the caller must resend the
// outcomes to the next leader. annotations are as for q.annotate.
func (q *shardQueues) commitOutcomes(s *Session, v Outcome, ids []LeaseID, annotations []byte, urgent bool, done func(error)) {
	q.afterFailover(func() {
		fits := q.annotate(s, ids, annotations)
		lost := q.applyOutcomes(s, v, ids)
		committed := func(err error) {
			switch {
			case err == nil && lost:
				err = replica.ErrUnknown
			case err == nil && !fits:
				err = ErrAnnotationsFull
			case errors.Is(err, replica.ErrUnknown) && q.shard.Shared():
				err = replica.ErrNotLeader
			}
			done(err)
		}
		switch {
		case !q.shard.Leads():
			done(replica.ErrNotLeader)
		case urgent:
			q.afterCommit(committed)
		default:
			q.afterCommitLazily(committed)
		}
	})
}

// endSession releases a session's leases in this shard and ends its consumers.
func (q *shardQueues) endSession(s *Session) {
	at := q.sessions[s.number]
	if at == nil {
		return
	}
	delete(q.sessions, s.number)
	for _, h := range at.holders {
		h.d.endSession(h, s.number)
		q.touch(h.d)
	}
	q.runTouched()
}

// purge is Purge at the leader.
func (q *Queue) purge(done func(n int64, err error)) {
	q.afterSearch(func(err error) { done(0, err) }, func(d *dispatcher) {
		n := d.Purge()
		d.workNow()
		d.q.afterMajority(func(err error) { done(n, err) })
	})
}

// discard is Discard at the leader.
func (q *Queue) discard(why removal.Reason, offsets []record.Offset, sizes []int, done func(n int64, err error)) {
	list := make([]lease.Found, len(offsets))
	for i, o := range offsets {
		list[i] = lease.Found{Offset: o, Size: int32(sizes[i])}
	}
	q.afterSearch(func(err error) { done(0, err) }, func(d *dispatcher) {
		n := d.Discard(list, why)
		d.reserved = nil
		d.workNow()
		d.q.afterMajority(func(err error) { done(n, err) })
	})
}

// Span is the offset range [First, Last].
type Span = lease.Range

// unsettled is Waiting at the leader.
func (q *Queue) unsettled(from, to record.Offset, done func([]Span, error)) {
	s := q.owner.shard
	s.Post(func() {
		from := max(from, q.part.LastReplica().LogStartOffset())
		if q.dispatcher != nil { // a topic, or a queue with retention, keeps any number of settled records
			from = max(from, q.dispatcher.Set().NextReady(from))
		}
		to := min(to, from+maxWaiting, q.part.LastReplica().HighWatermark())
		switch d := q.dispatcher; {
		case q.part.Deleted():
			done(nil, route.ErrUnknownQueue)
		case !s.Leads():
			done(nil, replica.ErrNotLeader)
		case from >= to:
			done(nil, nil)
		case d == nil:
			done([]Span{{First: from, Last: to - 1}}, nil)
		default:
			var list []Span
			d.Set().EachReady(from, to, func(s Span) bool {
				list = append(list, s)
				return true
			})
			done(list, nil)
		}
	})
}

// asQueue runs fn on the shard's loop, or calls refuse() with the reason why fn cannot run. A
// topic that was never consumed as a queue gets a lease set first.
func (q *Queue) asQueue(refuse func(error), fn func(*dispatcher)) {
	s := q.owner
	s.shard.PostAfterCommitted(func() {
		d := q.dispatcher
		switch {
		case q.part.Deleted():
			refuse(route.ErrUnknownQueue)
		case !s.shard.Leads():
			refuse(replica.ErrNotLeader)
		case q.part.LastReplica().State() == nil, q.suspended():
			s.refuseUnknown(refuse)
		case s.failover != nil:
			s.afterFailover(func() { q.asQueue(refuse, fn) })
		case d == nil:
			s.openSet(q, refuse, func() { q.asQueue(refuse, fn) })
		default:
			fn(d)
		}
	})
}
