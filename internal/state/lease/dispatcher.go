package lease

import (
	"math"
	"math/bits"

	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/removal"
)

// Dispatcher is the part of a lease set's state that exists only on the leader. It never reads
// records: it names the record it wants next, and the caller reads that record and reports
// back. The dispatcher's decisions accumulate in a Change, which the caller takes (Take) and
// logs. Until the Change is applied (Applied), no consumer holds the affected records, except those
// that were returned without a backoff (returns.go).
type Dispatcher struct {
	set  *Set
	term record.Term

	levels []level
	// d.ahead is how many offsets the delivery window extends beyond the records delivered so
	// far.
	ahead record.Offset
	// nonEmpty has a bit for every priority that may have a record to deliver.
	nonEmpty [4]uint64

	consumers consumers
	leases    leases
	// pendingLevels holds the priorities of the records that unapplied changes may requeue.
	// Records of priority 0 are omitted.
	pendingLevels map[record.Offset]uint8

	unreported Change
	pending    int64 // number of records in d.unreported and in unapplied changes
	// returning holds the records that were requeued before their counted returns were applied. d.pending
	// omits them. leasedInBackoff holds those that were in flight again when a new backoff delayed them.
	returning       map[record.Offset]earlyReturns
	leasedInBackoff map[record.Offset]bool
	// d.granting holds the records whose timed lease is granted or claimed by an unapplied
	// change, each with the new lease's counter. d.grants counts those grants, and d.grantingBytes
	// is their total body size. d.forgetting holds the records whose timed lease is being removed.
	granting              map[record.Offset]uint64
	forgetting            map[record.Offset]struct{}
	grants, grantingBytes int64

	groups groups
	fair   fair
	txns   transactions
	// d.discarding holds the unleased records that unapplied changes will settle; see Discard.
	discarding map[record.Offset]struct{}
	// stopped is set once deliveries have ended; see Stop.
	stopped bool
	// d.shrinking means that the set's delivery window is about to be lowered; see
	// ShrinkWindow. d.marksInFlight counts the Marks that Take has returned and that are not
	// applied yet.
	shrinking     bool
	marksInFlight int
	// adopted are the leases taken over from earlier leaders.
	adopted map[record.Offset]adoption
	// annotating holds the latest annotations that unapplied changes give to records.
	annotating map[record.Offset]*Annotated

	// leasedBytes and pendingBytes are the body sizes of the leased and the
	// pending records.
	leasedBytes, pendingBytes int64
	// corrected and correction are set by CorrectBytes.
	corrected  bool
	correction int64
}

// level is the delivery state of one priority.
type level struct {
	// cursor is the first offset not yet scanned, and l.high is the offset after the level's
	// last record.
	cursor, high record.Offset
	// requeued holds the records that consumers have returned. They all lie below l.cursor.
	requeued offsetHeap
	// deliveredBefore is the offset below which an earlier leader may have delivered.
	deliveredBefore record.Offset
	requestedMark   record.Offset // the most recently requested end of the delivery window
	// skip holds the adopted records that the cursor has yet to pass.
	skip map[record.Offset]bool
}

// NewDispatcher opens a dispatcher over a set, at the beginning of a leader's term.
func NewDispatcher(set *Set, term record.Term) *Dispatcher {
	d := &Dispatcher{
		set: set, term: term, ahead: minWindow, unreported: Change{Partition: set.id}, pendingLevels: map[record.Offset]uint8{},
		granting: map[record.Offset]uint64{}, forgetting: map[record.Offset]struct{}{}, groups: newGroups(),
		discarding: map[record.Offset]struct{}{}, txns: transactions{admitted: math.MaxInt64, stable: math.MaxInt64},
	}
	d.Configure()
	for i := range d.levels {
		l := &d.levels[i]
		l.cursor, l.high = set.firstUnsettled, set.next
		l.deliveredBefore = min(set.Marked(uint8(i)), set.next) // later records were never delivered
		if fault.On(fault.ForgetRedelivered) {
			l.deliveredBefore = 0
		}
		d.rescan(uint8(i))
	}
	set.TimedLeases(0, func(l *TimedLease) bool {
		if !l.Over {
			d.groupAcquire(l.Group, l.Offset)
		}
		return true
	})
	return d
}

// Configure updates the dispatcher after the set's settings have changed.
func (d *Dispatcher) Configure() {
	for len(d.levels) <= int(d.set.settings.MaxPriority) {
		d.levels = append(d.levels, level{cursor: d.set.next, high: d.set.next})
	}
	d.consumers.single = d.set.settings.SingleActive
}

// Set returns the dispatcher's lease set.
func (d *Dispatcher) Set() *Set { return d.set }

// Priorities returns the number of priority levels; every record's priority is less.
func (d *Dispatcher) Priorities() int { return len(d.levels) }

// Leased returns how many records are leased, including timed leases.
func (d *Dispatcher) Leased() int64 { return d.leases.count + d.set.TimedLeaseCount() + d.grants }

// LeasesGranted returns how many leases the dispatcher has given, ever.
func (d *Dispatcher) LeasesGranted() uint64 { return d.leases.given }

// HeldSince returns the distinct holders that still have one of the first n leases granted.
func (d *Dispatcher) HeldSince(n uint64) []*Holder { return d.leases.upTo(n) }

// Ready returns how many records could be delivered if there were consumers.
func (d *Dispatcher) Ready() int64 {
	withheld, _ := d.Withheld()
	// The result can be too low, because a held record that is about to be settled is
	// subtracted twice.
	return max(d.set.Unsettled()-d.set.Held()-d.leases.count-d.pending-withheld, 0)
}

// ReadyBytes returns the total body size of the ready records.
func (d *Dispatcher) ReadyBytes() int64 {
	return d.untimedBytes() - d.leasedBytes - d.pendingBytes - d.grantingBytes - d.txns.withheldBytes
}

// Consumers returns the dispatcher's consumers. The result is shared: read
// only.
func (d *Dispatcher) Consumers() []*Consumer { return d.consumers.all }

// SingleActive returns the single active consumer, nil if there is none.
func (d *Dispatcher) SingleActive() *Consumer {
	if !d.consumers.single || len(d.consumers.all) == 0 {
		return nil
	}
	return d.consumers.all[0]
}

// rescan marks a level to be scanned again.
func (d *Dispatcher) rescan(n uint8) { d.nonEmpty[n/64] |= 1 << (n % 64) }

// Appended notes that records up to last were appended with priority n.
func (d *Dispatcher) Appended(n uint8, last record.Offset) {
	n = min(n, uint8(len(d.levels)-1))
	d.levels[n].high = max(d.levels[n].high, last+1)
	d.rescan(n)
}

// Add adds a consumer with the given credit; negative means unlimited. Errors: ErrExclusive.
func (d *Dispatcher) Add(c *Consumer, credit int64) error {
	if err := d.consumers.add(c, credit); err != nil {
		return err
	}
	if !d.Strict() {
		d.checkWindow(0, d.levels[0].cursor)
	}
	return nil
}

// Remove ends a consumer; its leases stay with the holder.
func (d *Dispatcher) Remove(c *Consumer) { d.consumers.remove(c) }

// Grant adds to a consumer's credit.
func (d *Dispatcher) Grant(c *Consumer, n int64) { d.consumers.grant(c, n) }

// Limit replaces a consumer's credit; negative means unlimited.
func (d *Dispatcher) Limit(c *Consumer, n int64) { d.consumers.limit(c, n) }

// Want identifies the record to deliver next. If Exact is set, that is the record at offset
// From. Otherwise it is the first record of the given Priority in [From, Limit).
type Want struct {
	Priority    uint8
	Exact       bool
	From, Limit record.Offset

	fresh  bool   // the record was never delivered
	parked uint64 // the message group in which the record is parked
	only   uint64 // the group that the scan looks for; 0: any
}

// Returned reports whether the record was delivered before and requeued.
func (w Want) Returned() bool { return w.Exact && !w.fresh }

// HasDemand reports whether a consumer with credit is waiting and the in-flight limit allows a
// delivery.
func (d *Dispatcher) HasDemand() bool {
	return d.consumers.pick() != nil && !d.Full()
}

// SetWaitingReceives sets the number of waiting Receive calls. Together they take one turn in
// the round-robin of the consumers of priority 0. They get no records while there is a single
// active consumer.
func (d *Dispatcher) SetWaitingReceives(n int) { d.consumers.wait(n) }

// ReceiveNext reports whether a waiting Receive is to be served next. The caller calls
// ReceiveServed when it serves one.
func (d *Dispatcher) ReceiveNext() bool { return d.consumers.pick() == &d.consumers.receives }

// ReceiveServed moves the waiting Receives to the end of the round-robin.
func (d *Dispatcher) ReceiveServed() { d.consumers.served(&d.consumers.receives) }

// HasSingleActive reports whether only a single active consumer may have records.
func (d *Dispatcher) HasSingleActive() bool { return d.consumers.single && len(d.consumers.all) > 0 }

// UnusedCredit reports whether a consumer with credit waits and there is
// nothing to deliver. Consumers of a negative priority do not count: they take
// only the records that other consumers leave.
func (d *Dispatcher) UnusedCredit() bool {
	c := d.consumers.pick()
	return c != nil && c.Priority >= 0 && d.Ready() <= 0 && !d.Full()
}

// Full reports whether the limit on leased records is reached.
func (d *Dispatcher) Full() bool {
	most := int64(d.set.settings.InFlightLimit)
	return most > 0 && d.Leased() >= most || d.leases.full()
}

// Next returns the record to deliver next, highest priority first, or false if there is none.
// The caller answers with Assign, MarkDead or Pass.
func (d *Dispatcher) Next() (Want, bool) {
	if w, ok := d.sameGroup(); ok {
		return w, true
	}
	if len(d.fair.skipped) > 0 {
		if w, ok := d.oldestSkipped(d.fair.skipBudget == 0 || d.fair.numSkipped >= maxParked); ok {
			return w, true
		}
	}
	for w := len(d.nonEmpty) - 1; w >= 0; w-- {
		for d.nonEmpty[w] != 0 {
			n := uint8(w*64 + bits.Len64(d.nonEmpty[w]) - 1)
			if want, ok := d.head(n); ok {
				return want, true
			}
			d.nonEmpty[w] &^= 1 << (n % 64)
		}
	}
	return d.oldestSkipped(true)
}

// Head is Next for one priority.
func (d *Dispatcher) Head(n uint8) (Want, bool) {
	if d.nonEmpty[n/64]&(1<<(n%64)) == 0 {
		return Want{}, false
	}
	return d.head(n)
}

func (d *Dispatcher) head(n uint8) (Want, bool) {
	l := &d.levels[n]
	for len(l.requeued) > 0 {
		if x := l.requeued[0]; d.deliverable(x.offset) {
			return Want{Priority: n, Exact: true, From: x.offset, Limit: x.offset + 1, fresh: x.fresh}, true
		}
		d.advance(d.popRequeued(l))
	}
	return d.scan(n)
}

// scan returns the part of a level that has not been scanned yet.
func (d *Dispatcher) scan(n uint8) (Want, bool) {
	l := &d.levels[n]
	for l.cursor = d.nextToScan(l.cursor); l.skip[l.cursor]; l.cursor = d.nextToScan(l.cursor + 1) {
		delete(l.skip, l.cursor)
	}
	if d.set.settings.Grouped && d.groups.parked >= maxParked {
		return Want{}, false
	}
	limit := min(l.high, d.txns.admitted)
	return Want{Priority: n, From: l.cursor, Limit: limit}, l.cursor < limit
}

// nextToScan returns the first offset at or after o that a scan must examine. A scan never
// skips a record at or above Admitted, because Free would deliver a record that the scan has
// passed.
func (d *Dispatcher) nextToScan(o record.Offset) record.Offset {
	for o < d.txns.admitted {
		if d.set.settings.Grouped {
			o = d.set.nextUnsettled(o)
		} else {
			o = d.notDiscarding(d.set.NextReady(o))
		}
		after := d.txns.skipGap(o)
		if after == o {
			return min(o, d.txns.admitted)
		}
		o = after
	}
	return o
}

// deliverable reports whether a record is still deliverable.
func (d *Dispatcher) deliverable(o record.Offset) bool {
	_, lending := d.granting[o]
	_, discarding := d.discarding[o]
	return !lending && !discarding && d.set.NextReady(o) == o && d.txns.skipGap(o) == o
}

// popRequeued removes the first requeued record. If it was next in its message
// group, popRequeued returns that group, otherwise nil.
func (d *Dispatcher) popRequeued(l *level) *group {
	o := l.requeued[0].offset
	l.requeued.drop()
	return d.unready(o)
}

// Pass notes that the range [w.From, to) has no record of the wanted priority, so the scan
// continues at the end of the range. If gap is set, the range has no records at all, and Pass
// settles its offsets.
func (d *Dispatcher) Pass(w Want, to record.Offset, gap bool) {
	l := &d.levels[w.Priority]
	if w.Exact {
		d.advance(d.removeWanted(w))
		to = w.Limit
	} else {
		l.cursor = max(l.cursor, to)
	}
	if gap && to > w.From {
		d.remove(Range{w.From, to - 1}, 0, removal.NoMessage)
	}
}

// Found is the record that the caller found for a Want.
type Found struct {
	Offset record.Offset
	// Size is the body size, in bytes.
	Size int32
	// Group is the hash of its key, 0 if it has none or the set is not grouped.
	Group uint64
}

// Grant is a record assigned to a consumer.
type Grant struct {
	Consumer    *Consumer
	Lease       ID
	Redelivered bool
	Attempts    int32
	// First is when the record first got a timed lease, or 0 if this is the first time.
	First record.LogTime
}

// Assign assigns the record to c or, if c is nil, to the next consumer in turn, which must
// exist (HasDemand). It reports false if the record lies beyond the delivery window: the
// dispatcher has then requested a larger window, and the caller retries when the Change is
// applied. A Strict dispatcher leases the record even to a no-ack consumer, and the caller
// settles that lease when it hands the record to the consumer.
func (d *Dispatcher) Assign(w Want, f Found, c *Consumer) (Grant, bool) {
	if d.Strict() {
		d.markDelivered(w.Priority, f.Offset+1)
	} else if !d.checkWindow(w.Priority, f.Offset) {
		return Grant{}, false
	}
	g := d.grant(w, f)
	g.Consumer = c
	if c == nil {
		g.Consumer = d.consumers.pick()
		d.consumers.served(g.Consumer)
	}
	d.advancePast(w, f)
	d.forgetTimedLease(f.Offset)
	if g.Consumer.NoAck && !d.Strict() {
		d.settleRange(Range{f.Offset, f.Offset}, f.Size)
		return g, true
	}
	d.leasedBytes += int64(f.Size)
	g.Lease.Counter = d.leases.add(g.Consumer.Holder, f.Offset, w.Priority, f.Size)
	d.groupAcquire(f.Group, f.Offset)
	return g, true
}

// grant builds the Grant for a record that is about to be delivered.
func (d *Dispatcher) grant(w Want, f Found) Grant {
	g := Grant{Lease: ID{Partition: d.set.id, Offset: f.Offset, Term: d.term}, Attempts: d.Attempts(f.Offset)}
	old := f.Offset < d.levels[w.Priority].deliveredBefore
	if w.fresh && w.parked == 0 && !d.set.settings.Grouped { // delayed since its append, so never delivered; see Free
		old = false
	}
	g.Redelivered = w.Returned() || old || g.Attempts > 0
	return g
}

// Strict reports whether each delivery must wait until its assignment has been logged and
// applied. A message group, or a queue with a single active consumer, thus never has two
// owners, even if this leader was deposed and does not know it yet. In a strict dispatcher a
// Mark records the assignments already made, instead of reserving a delivery window in advance.
func (d *Dispatcher) Strict() bool { return d.set.settings.SingleActive || d.set.settings.Grouped }

// advancePast moves the scan past the found record or, for an exact Want, removes the record
// from its queue.
func (d *Dispatcher) advancePast(w Want, f Found) {
	l := &d.levels[w.Priority]
	if w.Exact {
		d.removeWanted(w)
		return
	}
	if fault.On(fault.GiveTwice) && f.Offset%16 == 0 && l.cursor <= f.Offset {
		l.requeued.add(requeued{f.Offset, true})
	}
	l.cursor = f.Offset + 1
}

// MarkDead marks the record for dead-lettering.
func (d *Dispatcher) MarkDead(w Want, f Found, why Reason, deadline record.LogTime) {
	d.advancePast(w, f)
	d.groupDeath(f, why)
	d.rememberLevel(w.Priority, f.Offset)
	d.die(f, why, deadline)
}

// Drop settles an unleased record that has reached Settings.Age, without dead-lettering it.
func (d *Dispatcher) Drop(w Want, f Found) {
	if w.Exact {
		d.advance(d.removeWanted(w))
	} else {
		d.levels[w.Priority].cursor = f.Offset + 1
	}
	d.remove(Range{f.Offset, f.Offset}, f.Size, removal.Retention)
}

// rememberLevel remembers the priority of a record that may be requeued.
func (d *Dispatcher) rememberLevel(n uint8, o record.Offset) {
	if n > 0 {
		d.pendingLevels[o] = n
	}
}

func (d *Dispatcher) die(f Found, why Reason, deadline record.LogTime) {
	d.addPendingBytes(f.Size)
	d.pending++
	if n := len(d.unreported.DeadLettered); n > 0 {
		last := &d.unreported.DeadLettered[n-1]
		if last.Reason == why && last.Last+1 == f.Offset && last.Last-last.First < maxDeaths-1 {
			last.Last, last.Deadline = f.Offset, max(last.Deadline, deadline)
			return
		}
	}
	d.unreported.DeadLettered = append(d.unreported.DeadLettered, Death{Range{f.Offset, f.Offset}, why, deadline})
}

func (d *Dispatcher) addPendingBytes(size int32) {
	d.unreported.Bytes += int64(size)
	d.pendingBytes += int64(size)
}

func (d *Dispatcher) settleRange(r Range, size int32) {
	d.addPendingBytes(size)
	d.pending += r.Len()
	if n := len(d.unreported.Settled); n > 0 && d.unreported.Settled[n-1].Last+1 == r.First {
		d.unreported.Settled[n-1].Last = r.Last
		return
	}
	d.unreported.Settled = append(d.unreported.Settled, r)
}
