package lease

import (
	"cmp"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
)

// groups is the dispatcher's state of message groups. A group is tracked while it has a record
// in flight or parked (scanned, but waiting behind an earlier record of the group). Records
// without a group are not tracked.
//
// Invariant: a record is delivered only if every earlier unsettled record of its group went to
// the same Receive. Later records do not block it, so a returned record is redelivered
// immediately, even while its receiver still holds later records of the group.
type groups struct {
	all map[uint64]*group
	// The first map gives the group of each in-flight record. The second gives the group of
	// each record that is ready and next in its group.
	of, next map[record.Offset]uint64
	// parked is how many records wait in all groups together.
	parked int

	// x.receive is the number of the current Receive, or 0 if there is none. A Receive may take
	// several records of one group; x.same is the group of the last record that it took.
	receive, received, same uint64
}

// group is the records of one key.
type group struct {
	key uint64
	// inFlight are its records that are in flight or held, lowest offset first.
	inFlight []groupRecord
	// parked are the scanned records that wait, lowest offset first.
	parked offsetHeap
	// ready is set once the first parked record has moved to the requeue heap.
	ready bool
}

// groupRecord is a record that blocks the later ones of its group.
type groupRecord struct {
	offset record.Offset
	// receive is the number of the Receive that took it, 0 if none did.
	receive uint64
}

func (g *group) find(o record.Offset) (int, bool) {
	return slices.BinarySearchFunc(g.inFlight, o, func(x groupRecord, o record.Offset) int { return cmp.Compare(x.offset, o) })
}

// blocks reports whether an in-flight record of the group prevents delivering the record at o
// to the Receive with the given number. The number 0 stands for a delivery outside a Receive.
func (g *group) blocks(o record.Offset, receive uint64) bool {
	for _, x := range g.inFlight {
		if x.offset >= o {
			break
		}
		if receive == 0 || x.receive != receive {
			return true
		}
	}
	return false
}

// acquire counts a record as in flight for its group.
func (x *groups) acquire(key uint64, o record.Offset, receive uint64) {
	g := x.group(key)
	i, known := g.find(o)
	if !known {
		g.inFlight = slices.Insert(g.inFlight, i, groupRecord{})
	}
	g.inFlight[i], x.of[o] = groupRecord{o, receive}, key
}

// release undoes acquire and returns the record's group, or nil if the record was not in
// flight.
func (x *groups) release(o record.Offset) *group {
	key, ok := x.of[o]
	if !ok {
		return nil
	}
	delete(x.of, o)
	g := x.all[key]
	if i, _ := g.find(o); i == 0 { // fast path: the record is usually first, and the list may be long
		g.inFlight = g.inFlight[1:]
	} else {
		g.inFlight = slices.Delete(g.inFlight, i, i+1)
	}
	return g
}

func newGroups() groups {
	return groups{all: map[uint64]*group{}, of: map[record.Offset]uint64{}, next: map[record.Offset]uint64{}}
}

func (x *groups) group(key uint64) *group {
	g := x.all[key]
	if g == nil {
		g = &group{key: key}
		x.all[key] = g
	}
	return g
}

// BeginReceive assigns all deliveries until EndReceive to one owner, which gets all available
// records of one group before any of the next group.
func (d *Dispatcher) BeginReceive() {
	d.groups.received++
	d.groups.receive = d.groups.received
}

// EndReceive ends the Receive started by BeginReceive.
func (d *Dispatcher) EndReceive() { d.groups.receive, d.groups.same = 0, 0 }

// Blocked reports whether a record must wait for earlier records of its message group or, in a
// Fair set, for records with other keys. If so, the dispatcher scans past the record. Call
// Blocked before the record is delivered or dead-lettered.
func (d *Dispatcher) Blocked(w Want, f Found) bool {
	switch {
	case w.Exact:
		return false
	case d.set.settings.Fair:
		return d.skipIfBusy(w, f)
	case !d.set.settings.Grouped:
		return false
	}
	l := &d.levels[w.Priority]
	if d.set.isHeld(f.Offset) { // leased, scheduled or being dead-lettered: it still blocks its group
		l.cursor = f.Offset + 1
		if _, known := d.groups.of[f.Offset]; !known && f.Group != 0 {
			d.groups.acquire(f.Group, f.Offset, 0)
		}
		return true
	}
	if f.Group == 0 || fault.On(fault.BreakGroup) && f.Offset%8 == 0 {
		return false
	}
	g := d.groups.group(f.Group)
	if (w.only == 0 || w.only == f.Group) && !g.blocks(f.Offset, d.groups.receive) && !g.ready && len(g.parked) == 0 {
		return false
	}
	l.cursor = f.Offset + 1
	d.park(g, requeued{f.Offset, true})
	d.advance(g)
	return true
}

func (d *Dispatcher) park(g *group, x requeued) {
	g.parked.add(x)
	d.groups.parked++
}

// groupAcquire counts a record as in flight for its group.
func (d *Dispatcher) groupAcquire(key uint64, o record.Offset) {
	if key != 0 && d.set.settings.Fair {
		d.fairAcquire(key, o)
	}
	if key == 0 || !d.set.settings.Grouped {
		return
	}
	d.groups.acquire(key, o, d.groups.receive)
	if d.groups.receive != 0 {
		d.groups.same = key
	}
}

// groupDeath updates a message group when one of its records is marked for dead-lettering. An
// expired record blocks the group until the change is applied, because applying it may reject
// the expiry. Any other reason is certain to take effect, so the group continues immediately.
func (d *Dispatcher) groupDeath(f Found, why Reason) {
	switch {
	case !d.set.settings.Grouped || f.Group == 0:
		d.groupAcquire(f.Group, f.Offset)
	case why == Expired:
		d.groups.acquire(f.Group, f.Offset, 0)
	default:
		d.advance(d.groups.all[f.Group])
	}
}

// Gone reports that a record will not be delivered again, which unblocks its group.
func (d *Dispatcher) Gone(o record.Offset) {
	d.fairRelease(o)
	d.advance(d.groups.release(o))
}

// groupRequeue requeues a record that was in flight in a message group, and reports whether o
// was such a record. The last argument says whether the scan cursor is already beyond o.
func (d *Dispatcher) groupRequeue(o record.Offset, fresh, passed bool) bool {
	d.fairRelease(o)
	g := d.groups.release(o)
	if g == nil {
		return false
	}
	if passed {
		d.park(g, requeued{o, fresh})
	}
	d.advance(g)
	return true
}

// advance makes the first parked record of a group ready, unless an earlier record of the group
// is in flight. g may be nil.
func (d *Dispatcher) advance(g *group) {
	switch {
	case g == nil || g.ready:
	case len(g.parked) == 0 && len(g.inFlight) == 0:
		delete(d.groups.all, g.key)
	case len(g.parked) > 0 && !g.blocks(g.parked[0].offset, 0):
		x := d.unpark(g)
		g.ready = true
		d.groups.next[x.offset] = g.key
		d.levels[0].requeued.add(x)
		d.rescan(0)
	}
}

func (d *Dispatcher) unpark(g *group) requeued {
	x := g.parked[0]
	g.parked.drop()
	d.groups.parked--
	d.rescan(0) // the scan can continue
	return x
}

// unready clears the ready mark of a record that is next in its group and
// returns the group, nil if the record had no such mark.
func (d *Dispatcher) unready(o record.Offset) *group {
	key, ok := d.groups.next[o]
	if !ok {
		return nil
	}
	delete(d.groups.next, o)
	g := d.groups.all[key]
	g.ready = false
	return g
}

// sameGroup returns the next record of the message group from which the current Receive got its
// last record. If that group has no parked record, the scan looks ahead for one, and leaves the
// records of other groups that it passes for other receivers.
func (d *Dispatcher) sameGroup() (Want, bool) {
	x := &d.groups
	g := x.all[x.same]
	if x.receive == 0 || g == nil || g.ready {
		return Want{}, false
	}
	for len(g.parked) > 0 {
		next := g.parked[0]
		switch {
		case g.blocks(next.offset, x.receive):
			return Want{}, false
		case d.deliverable(next.offset):
			return Want{Exact: true, From: next.offset, Limit: next.offset + 1, fresh: next.fresh, parked: x.same}, true
		}
		d.unpark(g)
	}
	if len(x.next) >= maxReadyGroups || g.blocks(d.levels[0].cursor, x.receive) {
		return Want{}, false
	}
	w, ok := d.scan(0)
	w.only = x.same
	return w, ok
}

// removeWanted removes the record of an exact Want from its queue, and returns its group if it
// was the group's next record.
func (d *Dispatcher) removeWanted(w Want) *group {
	if w.parked != 0 && d.removeSkipped(w) {
		return nil
	}
	if w.parked != 0 {
		d.unpark(d.groups.all[w.parked])
		return nil
	}
	return d.popRequeued(&d.levels[w.Priority])
}

// purgeGroups forgets the parked and skipped records, which a purge has
// settled.
func (d *Dispatcher) purgeGroups() {
	d.fair.skipped, d.fair.numSkipped = nil, 0
	for key, g := range d.groups.all {
		g.parked, g.ready = nil, false
		if len(g.inFlight) == 0 {
			delete(d.groups.all, key)
		}
	}
	d.groups.parked = 0
	clear(d.groups.next)
}

// Sweep releases the groups of records that were settled by retention or deletion.
func (d *Dispatcher) Sweep() {
	for o := range d.groups.of {
		if d.set.Settled(o) {
			d.Gone(o)
		}
	}
	for o := range d.fair.tenantOf {
		if d.set.Settled(o) {
			d.Gone(o)
		}
	}
}
