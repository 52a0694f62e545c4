package queues

import (
	"cmp"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/removal"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/lease"
	"github.com/polylog-mq/polylog/internal/state/route"
	"github.com/polylog-mq/polylog/internal/state/schedule"
)

// shardQueues is the shard component for queues. It holds their lease sets and, on the leader,
// the dispatchers that deliver their records. It implements shard.PartitionComponent; the
// shard's loop owns it.
type shardQueues struct {
	all   *Queues
	shard Shard
	clock clock.Clock
	log   *slog.Logger

	// queues are the partitions that have a lease set.
	queues map[record.PartitionID]*Queue
	state  *lease.State
	fx     lease.Effects
	// schedule holds the delayed records, by Entry.Stamp: it cannot go back in time.
	schedule *schedule.State
	fired    []schedule.Entry

	// touched are the dispatchers to run after the current entry is applied.
	touched []*dispatcher
	// sessions are the sessions with leases or consumers in this shard.
	sessions map[uint64]*shardSession
	// forwarder tracks this node's clients of a remote leader; proxies serve other nodes'
	// clients here.
	forwarder forwarder
	proxies   map[record.NodeID]*proxy
	// earlyPeers are the nodes whose requests arrived before this node became the leader, each
	// with its incarnation and round.
	earlyPeers map[record.NodeID][2]uint64
	// failover is set while a new leader waits for other nodes. unattached are the nodes that
	// have not attached in the current term, and attached those that have. paused is set while
	// this node is about to transfer its leadership.
	failover   *failover
	unattached []record.NodeID
	attached   map[record.NodeID]bool
	paused     bool
	// endingFailover is set while the calls that waited for the failover run. Deliveries still wait, because a
	// later call may return a record that precedes the ready ones.
	endingFailover bool
	// countsChanged are the dispatchers whose counts have yet to be sent to other nodes.
	countsChanged []*dispatcher
	// refreshDue is set while the timer of refreshLater runs.
	refreshDue bool

	// ledSince is when this node began to lead, by the monotonic clock.
	ledSince time.Duration
	// reports counts the reports that were filled.
	reports uint64
	// proposed is the report that is proposed but not encoded yet. inLog are the reports that
	// are in the log but not applied, in order.
	proposed *report
	inLog    []*report
	// dirty are the dispatchers that have something to report.
	dirty []*dispatcher
	// lazyWaiters are called when the next report is applied. They do not cause that report to
	// be sent early.
	lazyWaiters []func(error)
	// urgent means that a caller waits for the next report. Otherwise a timer sends the report,
	// and q.delayed is set while that timer runs.
	urgent  bool
	delayed atomic.Bool

	// q.now is the log time of the last entry, and q.nowAt the monotonic time at which that
	// entry was applied.
	now   record.LogTime
	nowAt time.Duration
	// timeOffset is Entry.Offset of that entry. TTLs of heldTTL ms or more do not expire for now.
	timeOffset record.LogTime
	heldTTL    int64
	due        expiries
	// spareReads are empty buffers for dispatcher.reads. They have 4 KB, which is too much for each idle queue.
	spareReads []readBuffer
	// buffered are the dispatchers that have kept their read buffers, the oldest
	// first.
	buffered []*dispatcher
}

// shardSession is a session's state in one shard.
type shardSession struct {
	number  uint64
	holders []*holder
}

func newShardQueues(all *Queues, s Shard, c clock.Clock, log *slog.Logger) *shardQueues {
	q := &shardQueues{
		all:        all,
		shard:      s,
		clock:      c,
		log:        log,
		queues:     map[record.PartitionID]*Queue{},
		proxies:    map[record.NodeID]*proxy{},
		earlyPeers: map[record.NodeID][2]uint64{},
	}
	q.forwarder = forwarder{
		q:         q,
		calls:     map[uint64]*call{},
		consumers: map[uint64]*Consumer{},
		sessions:  map[*Session][]*Consumer{},
		held:      map[*Session]map[LeaseID]heldLease{},
	}
	return q
}

// Kinds implements shard.Component.
func (*shardQueues) Kinds() []shard.Kind {
	return []shard.Kind{shard.KindLease, shard.KindMove, shard.KindCountedMove, shard.KindSchedule}
}

// Apply implements shard.Component.
func (q *shardQueues) Apply(e *replica.Entry, kind shard.Kind, payload []byte, end int, local *shard.Command) error {
	switch kind {
	case shard.KindMove, shard.KindCountedMove:
		return q.applyMove(e, kind, payload, end, local)
	case shard.KindSchedule:
		return q.applyScheduleChange(e, payload, local)
	default:
		return q.applyLease(e, payload, local)
	}
}

func (q *shardQueues) applyLease(e *replica.Entry, payload []byte, local *shard.Command) error {
	c, err := lease.Decode(payload)
	if err != nil {
		return fmt.Errorf("a command of lease sets: %w", err)
	}
	switch c := c.(type) {
	case *lease.Open:
		q.open(c)
	case *lease.Report:
		q.state.Apply(e.Now, e.Hold && !e.ShortTTLs, c, &q.fx)
		q.noteSettledAhead(c)
		q.notifyDispatchers(e)
		q.reportApplied(e)
		q.updateSets(e)
	}
	if local != nil {
		local.Result = true
	}
	return nil
}

// notifyDispatchers tells the dispatchers which records were requeued, and which are gone.
func (q *shardQueues) notifyDispatchers(e *replica.Entry) {
	for _, r := range q.fx.Requeued {
		if d := q.dispatcherOf(r.Set.ID()); d != nil {
			d.Requeue(r)
		}
	}
	for _, x := range q.fx.Gone {
		if d := q.dispatcherOf(x.Set.ID()); d != nil {
			d.Gone(x.Offset)
		}
	}
	for _, l := range q.fx.Delayed {
		q.scheduleRecord(e, l.Set.ID(), l.Offset, l.Priority, l.Delay)
	}
}

// updateSets calls updateSet for the sets that changed.
func (q *shardQueues) updateSets(e *replica.Entry) {
	for _, set := range q.fx.Changed {
		q.updateSet(e, set)
	}
	q.fx.Reset()
}

// updateSet trims a partition and wakes its dispatcher after records were settled.
func (q *shardQueues) updateSet(e *replica.Entry, set *lease.Set) {
	x := q.queues[set.ID()]
	if x == nil {
		return
	}
	if x.declared() {
		if set.Settings().Retention == 0 {
			q.shard.Trim(e.Now, x.part, set.FirstUnsettled())
		}
		x.updateRetention()
	}
	q.touch(x.dispatcher)
}

// declared reports whether the partition was declared as a queue, as opposed to a topic's
// partition that is consumed as one.
func (q *Queue) declared() bool { return q.part.LastReplica().State().Settings().Lease != "" }

// updateRetention tells the partition which records retention may remove.
func (q *Queue) updateRetention() {
	q.part.LastReplica().State().Keep(q.set.FirstUnsettled(), q.set.Settings().Retention)
}

// Appended implements shard.Listener.
func (q *Queue) Appended(e *replica.Entry, a shard.AppendedBatch) {
	s := q.owner
	if a.Copied {
		s.state.SkipTo(q.set, a.First)
	}
	if a.Origin.Queued && q.declared() {
		q.appendCopied(e, &a)
	} else {
		delay := max(cmp.Or(a.Delay, q.set.Settings().Delay), 0)
		s.state.Append(q.set, lease.Batch{Range: lease.Range{First: a.First, Last: a.Last}, TTL: a.TTL, Bytes: a.Bytes, Delay: delay})
		q.schedule(e, &a, delay)
	}
	q.noteTTLs()
	if d := q.dispatcher; d != nil {
		if a.Priority > 0 {
			d.Appended(a.Priority, a.Last)
		}
		d.txns.appended(&a)
		q.stats.published.Add(a.Records)
		s.touch(d)
	}
}

// schedule delays the records of a batch by the given number of ms, if that is positive.
func (q *Queue) schedule(e *replica.Entry, a *shard.AppendedBatch, delay int64) {
	for o := a.First; delay > 0 && o <= a.Last; o++ {
		q.owner.scheduleRecord(e, q.part.ID(), o, a.Priority, delay)
	}
}

// Trimmed implements shard.Listener: it settles the records removed by retention or by a
// client's deletion.
func (q *Queue) Trimmed(start record.Offset, why removal.Reason) {
	if start <= q.set.FirstUnsettled() {
		return
	}
	q.owner.state.RemoveBelow(q.owner.now, q.set, start, q.trimReason(why))
	q.updateRetention()
	if q.dispatcher != nil {
		q.dispatcher.Sweep()
	}
	q.owner.touch(q.dispatcher)
}

// open gives a topic's partition a lease set, or updates the settings of its
// existing set.
func (q *shardQueues) open(o *lease.Open) {
	p := q.shard.Partition(o.Partition)
	x := q.queues[o.Partition]
	switch {
	case p == nil, x != nil && x.declared():
		return
	case x != nil: // policies have changed
		q.state.Define(o.Partition, 0, o.Settings)
		q.opened(x)
		return
	}
	set := q.state.Define(o.Partition, p.LastReplica().State().LogStart(), o.Settings)
	if next := p.LastReplica().State().HighWatermark(); next > set.Next() {
		q.state.Append(set, lease.Batch{Range: lease.Range{First: set.Next(), Last: next - 1}, TTL: -1})
	}
	q.opened(q.addQueue(p, set))
	q.shard.Recompact(p)
}

// addQueue makes a partition with a lease set a queue of the shard.
func (q *shardQueues) addQueue(p *shard.Partition, set *lease.Set) *Queue {
	x := queueOf(p, q)
	x.set = set
	x.noteTTLs()
	q.queues[p.ID()] = x
	p.SetListener(x)
	return x
}

// Defined implements shard.PartitionComponent.
func (q *shardQueues) Defined(p *shard.Partition) {
	set := q.state.Lookup(p.ID())
	if encoded := p.LastReplica().State().Settings().Lease; encoded != "" {
		s, err := lease.DecodeSettings([]byte(encoded))
		if err != nil {
			// The catalog accepted these settings, so every replica gets the same error.
			q.log.Error("a queue has settings that this program cannot read", "partition", p.ID(), "reason", err)
			return
		}
		if set == nil || *set.Settings() != *s {
			q.shiftDelayed(set, s)
			set = q.state.Define(p.ID(), p.LastReplica().State().LogStart(), s)
		}
	}
	if set != nil {
		x := q.addQueue(p, set)
		x.updateRetention()
		q.opened(x)
	}
}

// Named implements shard.PartitionComponent: it resumes work that needed the
// topic's name, mainly dead-letter transfers.
func (q *shardQueues) Named(p *shard.Partition) {
	if d := q.dispatcherOf(p.ID()); d != nil {
		d.workNow()
	}
}

// opened publishes a lease set's settings and, on the leader, opens or reconfigures its
// dispatcher.
func (q *shardQueues) opened(x *Queue) {
	q.registerSettled(x)
	if q.shard.Remote() {
		return // clients see the catalog's settings and the leader's counts
	}
	x.publishSettings(x.set.Settings())
	for _, n := range shard.SortedKeys(q.proxies) {
		q.proxies[n].sendSettings(x)
	}
	switch {
	case x.dispatcher != nil:
		x.dispatcher.Configure()
		x.dispatcher.noteDelay(false)
		x.dispatcher.heads = nil // their deadlines may have changed
		x.dispatcher.drainState = initialDrainState(x.set.Settings())
		x.setGate()
		if x.suspended() {
			x.dispatcher.dismissClients()
		}
	case q.shard.Leads():
		q.openDispatcher(x)
	default:
		x.publishCounts()
		x.drainState.Store(uint32(initialDrainState(x.set.Settings()))) // until the leader sends its counts
	}
	q.touch(x.dispatcher)
}

// setGate makes the dispatcher the partition's Gate if the queue refuses publishes when
// it is full.
func (q *Queue) setGate() {
	if q.dispatcher == nil || q.suspended() || !q.dispatcher.Set().Settings().Refuses() {
		q.part.SetGate(nil)
		return
	}
	q.part.SetGate(q.dispatcher)
}

// Dropped implements shard.PartitionComponent.
func (q *shardQueues) Dropped(p *shard.Partition) {
	q.state.Drop(p.ID())
	x := q.queues[p.ID()]
	if x == nil {
		return
	}
	if x.dispatcher != nil {
		x.dispatcher.close(route.ErrUnknownQueue)
	}
	q.removeQueue(x)
}

// removeQueue detaches a queue from the shard.
func (q *shardQueues) removeQueue(x *Queue) {
	delete(q.queues, x.part.ID())
	x.set, x.dispatcher = nil, nil
	x.part.SetListener(nil)
	x.setGate()
}

// openDispatcher opens the leader's dispatcher of a lease set.
func (q *shardQueues) openDispatcher(x *Queue) {
	x.dispatcher = &dispatcher{
		drainState: initialDrainState(x.set.Settings()),
		Dispatcher: lease.NewDispatcher(x.set, q.shard.Term()), q: q, part: x.part, queue: x, holders: map[uint64]*holder{},
	}
	x.dispatcher.initTransactions()
	x.dispatcher.noteDelay(true)
	x.setGate()
	q.touch(x.dispatcher)
}

// dispatcherOf returns the dispatcher of a partition, nil if it has none or another
// node leads.
func (q *shardQueues) dispatcherOf(id record.PartitionID) *dispatcher {
	if x := q.queues[id]; x != nil {
		return x.dispatcher
	}
	return nil
}

// touch schedules a dispatcher to run after the current entry is applied.
func (q *shardQueues) touch(d *dispatcher) {
	if d != nil && !d.touched {
		d.touched = true
		q.touched = append(q.touched, d)
	}
}

// Tick implements shard.Component.
func (q *shardQueues) Tick(e *replica.Entry) {
	q.followTime(e)
	if at, ok := q.state.NextDeadline(); ok && at <= e.Now {
		q.state.Tick(e.Now, &q.fx)
		q.notifyDispatchers(e)
		q.updateSets(e)
	}
	q.releaseDue(e) // last, so that it sees records scheduled by this tick
	if q.shard.Leads() && q.heldTTL > 0 {
		for _, d := range q.due.popDue(e.Now) {
			q.touch(d)
		}
	}
}

// EntryApplied implements shard.PartitionComponent.
func (q *shardQueues) EntryApplied() error {
	q.runTouched()
	return q.schedule.Err()
}

// runTouched runs the touched dispatchers.
func (q *shardQueues) runTouched() {
	for i := 0; i < len(q.touched); i++ { // the list may grow during the loop
		d := q.touched[i]
		d.touched = false
		if d.closed {
			continue
		}
		d.admitStable()
		d.work()
	}
	clear(q.touched)
	q.touched = q.touched[:0]
	q.sendReport()
}

// logTime estimates the current log time.
func (q *shardQueues) logTime() record.LogTime {
	return q.now + record.LogTime((q.clock.Mono()-q.nowAt)/time.Millisecond)
}

// NextDeadline implements shard.Component.
func (q *shardQueues) NextDeadline() (record.LogTime, bool) {
	at, ok := q.due.next()
	if then, has := q.state.NextDeadline(); has && (!ok || then < at) {
		at, ok = then, true
	}
	if then, has := q.schedule.NextDeadline(); has && (!ok || then-q.shard.TimeOffset() < at) {
		return then - q.shard.TimeOffset(), true
	}
	return at, ok
}

// LeaderChanged implements shard.Component: a new leader begins with empty
// dispatchers.
func (q *shardQueues) LeaderChanged(self bool, leader record.NodeID, term record.Term) {
	q.closeDispatchers(replica.ErrNotLeader)
	q.proxies = map[record.NodeID]*proxy{}
	q.endFailover()
	if !self {
		q.forwarder.leaderChanged(leader, term)
		return
	}
	q.ledSince = q.clock.Mono()
	q.beginFailover()
	for _, set := range q.state.All() {
		if x := q.queues[set.ID()]; x != nil {
			q.openDispatcher(x)
			if !x.declared() {
				q.reconcile(x)
			}
			x.Use() // its earlier idle time is unknown
			x.awaitConsumers()
		}
	}
	q.forwarder.leaderChanged(leader, term)
	q.runTouched()
	for _, n := range shard.SortedKeys(q.earlyPeers) {
		q.requestReattach(n)
	}
}

// closeDispatchers closes all dispatchers and discards the leader-only state.
func (q *shardQueues) closeDispatchers(err error) {
	for _, set := range q.state.All() {
		if x := q.queues[set.ID()]; x != nil && x.dispatcher != nil {
			x.dispatcher.close(err)
			x.dispatcher = nil
			x.setGate()
		}
	}
	q.paused, q.lazyWaiters = false, nil // their callers retry at the next leader
	q.touched, q.dirty, q.proposed, q.inLog, q.buffered = nil, nil, nil, nil, nil
	q.sessions = map[uint64]*shardSession{}
	q.due = expiries{}
}

// publishCounts publishes the counts of a queue without a dispatcher.
func (q *Queue) publishCounts() {
	s := &q.stats
	s.ready.Store(q.set.Unsettled() - q.set.Held())
	delayed, deadLetters := q.set.Waiting()
	s.scheduled.Store(delayed)
	s.deadLettering.Store(deadLetters)
	s.bytes.Store(q.set.Bytes())
	s.unacked.Store(q.set.TimedLeaseCount())
}

// Reset implements shard.Component.
func (q *shardQueues) Reset() {
	if q.state != nil {
		q.closeDispatchers(replica.ErrNotLeader)
	}
	for _, id := range shard.SortedKeys(q.queues) {
		q.removeQueue(q.queues[id])
	}
	q.state = lease.New(q.shard.Source(shard.KindLease))
	q.schedule = schedule.New(q.shard.Source(shard.PageSchedule))
	q.sessions = map[uint64]*shardSession{}
	q.fx.Reset()
}

// Sections implements shard.Component.
func (q *shardQueues) Sections(add func(shard.Kind, shard.Section)) {
	add(shard.KindLease, q.state)
	add(shard.PageSchedule, q.schedule)
}

// Durable implements shard.PartitionComponent.
func (q *shardQueues) Durable() {
	q.state.Durable()
	q.schedule.Durable()
}

// scheduleRecord delays a record by the given number of ms.
func (q *shardQueues) scheduleRecord(e *replica.Entry, id record.PartitionID, o record.Offset, priority uint8, delay int64) {
	if fault.On(fault.FireEarly) {
		delay /= 2
	}
	at := e.Stamp() + record.LogTime(min(delay, lease.MaxTime))
	if fault.On(fault.RewindDropsDelayed) {
		at -= e.Offset
	}
	q.schedule.Add(schedule.Entry{At: at, Partition: id, Offset: o, Priority: priority})
}

// releaseDue releases the scheduled records that are due.
func (q *shardQueues) releaseDue(e *replica.Entry) {
	if at, ok := q.schedule.NextDeadline(); !ok || at > e.Stamp() {
		return
	}
	q.fired = q.schedule.Tick(e.Stamp(), q.fired[:0])
	for _, x := range q.fired {
		q.releaseScheduled(x)
	}
}

// releaseScheduled makes a scheduled record deliverable.
func (q *shardQueues) releaseScheduled(x schedule.Entry) {
	set := q.state.Lookup(x.Partition)
	if set == nil || !q.state.Free(set, x.Offset) {
		return
	}
	if d := q.dispatcherOf(x.Partition); d != nil {
		d.Free(x.Priority, x.Offset)
		q.touch(d)
	}
}
