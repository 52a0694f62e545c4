package queues

import (
	"container/list"
	"math"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/guard"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/lib/deadline"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/lease"
)

// dispatcher delivers the records of one queue to its consumers. It wraps the
// lease.Dispatcher, which makes the decisions, and adds sessions and record
// data. It exists only on the leader and is owned by the shard's loop.
type dispatcher struct {
	*lease.Dispatcher
	q     *shardQueues
	part  *shard.Partition
	queue *Queue

	// holders is keyed by session number.
	holders map[uint64]*holder
	// requests holds the Gets and Receives that are to be answered at once. The list d.waiting
	// holds the Receives (*request) that wait for their first record.
	requests   []*request
	waiting    list.List
	attempts   receiveAttempts // nil until first needed
	reads      []readBuffer    // by priority
	readAhead  readAhead       // reads ahead for one of the buffers in d.reads
	redelivery *readBuffer     // for records that were requeued; nil while there are none
	earlier    []readBuffer    // former contents of d.redelivery, the oldest first
	failures   readFailures
	// transferring is set during a dead-letter transfer. deadRouter routes the
	// dead letters; deadWaiters wait for their arrival.
	transferring bool
	deadRouter   *Router
	deadWaiters  []deadWaiter
	// refusalLogged is set while the oldest dead letter is refused by a target.
	refusalLogged bool
	// undeliverableLogged is the monotonic time of the last warning about dropped dead letters, or 0.
	undeliverableLogged time.Duration
	// withOutput are the consumers that have deliveries waiting to be flushed.
	withOutput []*Consumer
	memory     deliveryMemory
	txns       transactions
	bodies     bodyMeasurement

	// inFlight and inFlightBytes count the published records that are not yet committed, for a
	// queue that rejects publishes when full.
	inFlight, inFlightBytes int64
	// deliveredAt is the monotonic time of the last delivery to a consumer.
	deliveredAt time.Duration
	// pacedAt and paced are the time and the delivery count at the last rate
	// measurement.
	pacedAt time.Duration
	paced   int64
	rate    tokenBucket
	raised  raisedDelay
	// drainState is the last known state of the drain; drainPending is set while records marked
	// to be moved await their commit.
	drainState   Draining
	drainPending bool
	drainRate    tokenBucket
	pending      pendingDeliveries
	// confirmedAt is when this node's leadership was confirmed for the latest pending delivery.
	confirmedAt time.Duration
	timeouts    timeoutSampler
	reserved    *reservation // suspends deliveries while it is not nil
	// creditDrains are the unanswered drains of consumers. exhausted is set if the latest pump has
	// stopped because no record was ready and readable.
	creditDrains []*creditDrain
	exhausted    bool

	// heads caches the expiry deadline of the first record of each priority.
	heads []headExpiry

	deadline.Place // position in the shard's expiries

	dueAt    record.LogTime // when its first record expires; valid while in expiries
	existing existing

	buffered      bool // its read buffers are kept
	touched       bool
	countsChanged bool
	reporting     bool
	posted        bool // a call of workNow is already posted
	closed        bool
}

// holder is a session's state at one dispatcher.
type holder struct {
	lease.Holder
	d       *dispatcher
	session *Session
	epoch   uint64 // of the session's latest consumer
}

// request is a Get that waits until the dispatcher may deliver, or a Receive that waits
// for records.
type request struct {
	consumer lease.Consumer
	guard    *guard.Guard // of a Get
	done     func(d *Delivery, remaining int64, ok bool, err error)

	receive    *ReceiveSpec // nil: it is a Get
	deliveries []Delivery
	size       int
	waits      bool          // still waiting for its first record
	element    *list.Element // in dispatcher.waiting
	timeout    clock.Timer   // nil if it has none
	// cancelled is set once the caller no longer wants the answer.
	cancelled bool
	// patience is nil until a Receive waits for the bucket, where it sets impatient (see loadPatience), or
	// for its dead letters.
	patience  clock.Timer
	impatient bool
	// deadLettered is set if a record has reached its receive limit while this request was being served.
	deadLettered bool
}

// fail answers the request with an error.
func (g *request) fail(err error) {
	if g.receive != nil {
		g.answer(nil, err)
		return
	}
	g.done(nil, 0, false, err)
}

// headExpiry is the expiry deadline of the record at an offset.
type headExpiry struct {
	offset        record.Offset
	deadline, ttl record.LogTime
}

// never is later than any log time.
const never = record.LogTime(math.MaxInt64)

// holder returns the session's holder at this dispatcher, creating it if
// needed.
func (d *dispatcher) holder(s *Session) *holder {
	if h := d.holders[s.number]; h != nil {
		return h
	}
	h := &holder{d: d, session: s}
	d.holders[s.number] = h
	at := d.q.sessions[s.number]
	if at == nil {
		at = &shardSession{number: s.number}
		d.q.sessions[s.number] = at
	}
	at.holders = append(at.holders, h)
	return h
}

// endSession ends a session's consumers, requests and leases at this dispatcher.
func (d *dispatcher) endSession(h *holder, number uint64) {
	for _, c := range h.Consumers() {
		c.User.(*Consumer).dispatcher = nil
	}
	d.requests = endRequests(d.requests, h)
	d.End(&h.Holder)
	delete(d.holders, number)
}

// endRequests fails the requests of a session that has ended, and returns the others.
func endRequests(gets []*request, h *holder) []*request {
	kept := gets[:0]
	for _, g := range gets {
		if g.consumer.Holder == &h.Holder {
			g.fail(replica.ErrStopped)
			continue
		}
		kept = append(kept, g)
	}
	return kept
}

// close stops the dispatcher because its queue is deleted or another node leads.
func (d *dispatcher) close(reason error) {
	d.closed = true
	deadline.Remove(&d.q.due.Queue, d)
	if isNotLeader(reason) && d.q.shard.Shared() {
		d.saveLeases()
	}
	d.failClients(reason)
	d.memory.close()
}

// failClients cancels the consumers, and fails the requests and the pending deliveries.
func (d *dispatcher) failClients(reason error) {
	for _, lc := range d.Consumers() {
		c := lc.User.(*Consumer)
		c.dispatcher = nil
		if c.number > 0 && isNotLeader(reason) && d.q.shard.Shared() {
			c.credit = lc.Credit() // it reattaches to the new leader
			continue
		}
		d.q.forwarder.unregister(c)
		if c.spec.Cancelled != nil {
			c.spec.Cancelled(reason)
		}
	}
	for _, g := range d.requests {
		g.fail(reason)
	}
	d.requests = nil
	for e := d.waiting.Front(); e != nil; e = e.Next() {
		g := e.Value.(*request)
		g.element = nil
		g.fail(reason)
	}
	d.waiting.Init()
	d.pending.close(reason)
	d.notifyAllWaiters()
	d.releaseBuffers()
}

// workNow calls d.work and then sends the report. It is for callers that are not applying an
// entry.
func (d *dispatcher) workNow() {
	d.work()
	d.q.sendReport()
}

// work delivers the available records and reports the decisions to the log.
func (d *dispatcher) work() {
	if d.closed {
		return
	}
	d.failures.blocked, d.exhausted = false, false
	if d.q.failover != nil || d.q.endingFailover || d.queue.suspended() {
		d.q.report(d) // outcomes of timed leases need not wait: those leases are in the log
		return
	}
	more := !d.q.paused && d.reserved == nil && d.pump() // first, so that a waiting consumer gets records with a TTL of 0
	if !d.queue.mirrored() {
		d.expire()
		d.overflow()
		d.raised.waiting = d.countDelayedAgain()
	}
	d.flushDeliveries()
	wasFull := d.pending.full()
	d.deliverConfirmed()
	more = more || wasFull && !d.pending.full()
	if len(d.creditDrains) > 0 {
		d.advanceCreditDrains()
	}
	d.releaseMemory()
	d.drain()
	d.transferDead()
	d.notifyWaiters()
	d.q.keepBuffers(d)
	d.publishCounts()
	d.announceFailedRead()
	d.q.report(d)
	d.watchConsumers()
	if more && !d.posted {
		d.posted = true
		d.q.shard.Post(func() {
			d.posted = false
			d.workNow()
		})
	}
}

// publishCounts publishes the counts.
func (d *dispatcher) publishCounts() {
	s, set := &d.queue.stats, d.Set()
	s.ready.Store(max(d.Ready()-d.raised.waiting, 0))
	s.unacked.Store(d.Leased())
	delayed, deadLetters := set.Waiting()
	s.scheduled.Store(delayed + d.raised.waiting)
	s.deadLettering.Store(deadLetters)
	s.bytes.Store(set.Bytes())
	s.letters.Store(set.Letters())
	d.queue.drainState.Store(uint32(d.drainState))
	d.queue.behind.Store(d.behind())
	d.queue.setUnusedCredit(d.UnusedCredit())
	d.q.scheduleCounts(d)
	var single *Consumer
	if first := d.SingleActive(); first != nil {
		single, _ = first.User.(*Consumer)
	}
	if atomicptr.Load(&d.queue.singleActive) != single {
		atomicptr.Store(&d.queue.singleActive, single)
	}
	now := int64(len(d.Consumers()))
	if was := s.consumers.Swap(now); was > 0 && now == 0 {
		d.queue.use.subscribed.Store(true)
		d.queue.lastConsumerGone()
	}
}

// behind computes the value of Queue.Behind.
func (d *dispatcher) behind() bool {
	ready := d.ReadyBytes() + d.Ready()*recordOverhead
	return ready >= behindBytes && ready < 2*behindBytes && d.q.clock.Mono()-d.deliveredAt < activeWithin
}

// deliver delivers a record. It returns false if the delivery window (the range that the log
// has recorded as possibly delivered) has to grow first.
func (d *dispatcher) deliver(w lease.Want, f *bufferedRecord) bool {
	var get *request
	var to *lease.Consumer
	if len(d.requests) == 0 && d.ReceiveNext() {
		g := d.waiting.Remove(d.waiting.Front()).(*request)
		g.element = nil
		d.requests = append(d.requests, g)
		d.ReceiveServed()
	}
	if len(d.requests) > 0 {
		get = d.requests[0]
		if get.receive != nil {
			d.leaseTo(get, w, f)
			return true
		}
		to = &get.consumer
	}
	g, ok := d.Assign(w, d.found(f), to)
	if !ok {
		return false
	}
	x := d.delivery(w, f, &g)
	if get != nil {
		d.requests = d.requests[1:]
		d.answerGet(get, x, f)
		return true
	}
	d.rate.tokens--
	c := g.Consumer.User.(*Consumer)
	if len(c.out) == 0 {
		d.withOutput = append(d.withOutput, c)
	}
	c.out = append(c.out, x)
	d.memory.unflushed += len(f.record.Value)
	return true
}

// answerGet answers a Get with a delivery.
func (d *dispatcher) answerGet(get *request, x Delivery, f *bufferedRecord) {
	if d.Strict() {
		x.Record = f.record.Clone()
		d.pending.add(&pendingDelivery{get: get, deliveries: []Delivery{x}})
		return
	}
	if d.Set().Expires() { // exclude expired records from the remaining count
		x.Record = f.record.Clone()
		d.expireBy(d.q.logTime())
	}
	get.done(&x, d.Ready(), true, nil)
}

// delivery returns the Delivery for a leased record, and updates the statistics.
func (d *dispatcher) delivery(w lease.Want, f *bufferedRecord, g *lease.Grant) Delivery {
	s := &d.queue.stats
	s.delivered.Add(1)
	if g.Redelivered {
		s.redelivered.Add(1)
	}
	d.queue.part.NoteDelivered(&f.record, g.Redelivered)
	return Delivery{
		Lease: g.Lease, Record: f.record, Redelivered: g.Redelivered, Attempts: g.Attempts, Priority: w.Priority, First: g.First,
		Annotations: d.Annotations(f.record.Offset),
	}
}

// found converts a buffered record to the lease.Found that the lease.Dispatcher needs.
func (d *dispatcher) found(f *bufferedRecord) lease.Found {
	return foundOf(&f.record, d.Set().Settings())
}

func foundOf(r *record.Record, s *QueueSettings) lease.Found {
	x := lease.Found{Offset: r.Offset, Size: int32(len(r.Value))}
	if s != nil && (s.Grouped || s.Fair && len(r.Key) > 0) {
		x.Group = groupOf(r.Key)
	}
	return x
}

// flushDeliveries passes deliveries to their consumers before the read buffers are
// released. A strict dispatcher queues copies as pending deliveries instead.
func (d *dispatcher) flushDeliveries() {
	if len(d.withOutput) == 0 {
		return
	}
	d.deliveredAt = d.q.clock.Mono()
	d.resizeWindow()
	for i, c := range d.withOutput {
		if d.Strict() {
			d.pending.add(&pendingDelivery{consumer: c, deliveries: cloned(c.out)})
		} else {
			c.spec.Deliver(c.out)
		}
		c.out = emptied(c.out)
		d.withOutput[i] = nil
	}
	d.withOutput = d.withOutput[:0]
	d.releaseHandedOver()
}

// resizeWindow sets the step by which the delivery window grows. Each step costs a commit, so a
// step is the number of records delivered in windowTime at the current rate.
func (d *dispatcher) resizeWindow() {
	took := d.deliveredAt - d.pacedAt
	if took < windowTime/2 {
		return
	}
	given := d.queue.stats.delivered.Load()
	d.SetWindow(int64(float64(given-d.paced) * float64(windowTime) / float64(took)))
	d.pacedAt, d.paced = d.deliveredAt, given
}

// deadline returns when a record expires.
func (d *dispatcher) deadline(f *bufferedRecord) record.LogTime {
	d.redate(f)
	ttl, err := d.q.state.TTL(d.Set(), f.record.Offset)
	if err != nil {
		d.readFailed(f.record.Offset, err)
	}
	if age := d.Set().Settings().Age; age > 0 && (ttl < 0 || age < ttl) {
		ttl = age
	}
	if ttl < 0 || ttl > int64(never)-int64(f.time) {
		return never
	}
	return f.time + record.LogTime(ttl)
}

// expired removes a record whose deadline has passed: it is marked for dead-lettering, or
// dropped if it has reached the queue's maximum age.
func (d *dispatcher) expired(w lease.Want, f *bufferedRecord, deadline record.LogTime) {
	if age := d.Set().Settings().Age; age > 0 && deadline == f.time+record.LogTime(age) {
		d.Drop(w, d.found(f))
		return
	}
	d.MarkDead(w, d.found(f), lease.Expired, deadline)
}

// overReceiveLimit reports whether a record is to be dead-lettered instead of
// redelivered. Without a dead-letter queue it is redelivered, since it would
// otherwise be lost.
func (d *dispatcher) overReceiveLimit(f *bufferedRecord) bool {
	s := d.Set().Settings()
	return s.ReceiveLimit > 0 && d.Attempts(f.record.Offset) >= s.ReceiveLimit && s.DeadLetter &&
		d.q.all.node.Topics.ByName(d.queue.Tenant(), s.DeadLetterKey) != nil
}

// expire removes the expired records at the head of each priority and schedules the next
// expiry.
func (d *dispatcher) expire() { d.expireBy(d.q.now) }

// expireBy is like d.expire, for a given time that may be later than the last entry's log time.
func (d *dispatcher) expireBy(now record.LogTime) {
	if !d.Set().Expires() && d.Set().Settings().Age == 0 {
		return
	}
	next := never
	for n := range d.Priorities() {
		next = min(next, d.expirePriority(uint8(n), now))
	}
	d.q.due.set(d, next)
}

// justAppended reports whether a record with a TTL of 0 came with the entry that is being
// applied. Such a record still goes to a waiting consumer.
func (d *dispatcher) justAppended(f *bufferedRecord, deadline record.LogTime) bool {
	return deadline == f.time && f.time == d.q.now && len(d.requests) == 0
}

func (d *dispatcher) expirePriority(n uint8, now record.LogTime) record.LogTime {
	for len(d.heads) <= int(n) {
		d.heads = append(d.heads, headExpiry{offset: -1})
	}
	head := &d.heads[n]
	for {
		w, ok := d.Head(n)
		if !ok {
			return never
		}
		// Records reach the maximum age in offset order, so a later record cannot expire by age
		// before the cached one.
		if (w.From == head.offset || !d.Set().Expires() && head.offset >= 0 && w.From > head.offset) &&
			(head.deadline > now || d.q.holds(head.ttl)) {
			return head.deadline
		}
		f, ok := d.find(w)
		if !ok {
			return never
		}
		if f == nil {
			continue
		}
		at := d.deadline(f)
		*head = headExpiry{f.record.Offset, at, at - f.time}
		if head.deadline <= now && !d.q.holds(head.ttl) {
			d.expired(w, f, head.deadline)
		}
	}
}

// Refuses implements shard.Gate. As in RabbitMQ, a single message is accepted while the queue is
// below its limits, whatever the message's size. A batch of several messages must fit whole.
func (d *dispatcher) Refuses(records, bytes int64) bool {
	s := d.Set().Settings()
	hasRecords, hasBytes := d.occupied()
	if records == 1 {
		bytes = 1
	}
	return s.MaxLength >= 0 && hasRecords+records > s.MaxLength || s.MaxBytes >= 0 && hasBytes+max(bytes, 1) > s.MaxBytes
}

// AddInFlight implements shard.Gate.
func (d *dispatcher) AddInFlight(records, bytes int64) {
	d.inFlight += records
	d.inFlightBytes += bytes
}

// overflow marks the oldest records of the highest priority for dead-lettering while the queue
// exceeds its limits.
func (d *dispatcher) overflow() {
	s := d.Set().Settings()
	d.measureBodies()
	if s.Overflow != lease.DropHead || s.MaxLength < 0 && s.MaxBytes < 0 {
		return
	}
	for d.exceedsLimits(s) {
		w, ok := d.Next()
		if !ok {
			return
		}
		f, ok := d.find(w)
		if !ok {
			return
		}
		if f != nil {
			d.MarkDead(w, d.found(f), lease.MaxLength, 0)
		}
	}
}
