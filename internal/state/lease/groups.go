package lease

import (
	"github.com/polylog-mq/polylog/internal/fault"
	"github.com/polylog-mq/polylog/internal/record"
)

// groups is the dispatcher's state of message groups. A group is tracked while it has a
// record in flight or parked. Records without a group never appear here.
type groups struct {
	all map[uint64]*group
	// of maps in-flight records to their groups; next does the same for ready ones.
	of, next map[record.Offset]uint64
	// parked is how many records wait in all groups together.
	parked int

	// receive numbers the current Receive (0: none), which may take several records of a
	// group. same is the group of its last record.
	receive, received, same uint64
}

// group is the records of one key.
type group struct {
	key uint64
	// inFlight counts its records that are in flight or held.
	inFlight int
	// parked are the records blocked by those, lowest offset first.
	parked offsetHeap
	// ready is set once the first parked record has moved to the requeue heap.
	ready bool
	// receive is the number of the Receive that took the in-flight records, if any.
	receive uint64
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

// BeginReceive assigns all deliveries until EndReceive to one owner, which may get several
// records of a group.
func (d *Dispatcher) BeginReceive() {
	d.groups.received++
	d.groups.receive = d.groups.received
}

// EndReceive ends what BeginReceive began.
func (d *Dispatcher) EndReceive() { d.groups.receive, d.groups.same = 0, 0 }

// Blocked reports whether a record must wait for others of its group or, in a Fair set,
// for other keys. The dispatcher then scans past it. Call it before the record is
// delivered or dies.
func (d *Dispatcher) Blocked(w Want, f Found) bool {
	switch {
	case w.Exact:
		return false
	case d.set.settings.Fair:
		return d.skipIfBusy(w, f)
	case !d.set.settings.Grouped:
		return false
	}
	l := &d.levels[w.Level]
	if d.set.isHeld(f.Offset) { // lent, scheduled or dying: it still blocks its group
		l.cursor = f.Offset + 1
		if _, known := d.groups.of[f.Offset]; !known {
			d.groupBlock(f.Group, f.Offset)
		}
		return true
	}
	if f.Group == 0 || fault.On(fault.BreakGroup) && f.Offset%8 == 0 {
		return false
	}
	g := d.groups.group(f.Group)
	mine := g.inFlight > 0 && g.receive != 0 && g.receive == d.groups.receive
	if (g.inFlight == 0 || mine) && !g.ready && len(g.parked) == 0 {
		return false
	}
	l.cursor = f.Offset + 1
	d.park(g, requeued{f.Offset, true})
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
	g := d.groups.group(key)
	g.inFlight++
	g.receive = d.groups.receive
	d.groups.of[o] = key
	if d.groups.receive != 0 {
		d.groups.same = key
	}
}

// groupBlock counts a held record for its group. The receive under way has not got it, and
// so gets no more of the group.
func (d *Dispatcher) groupBlock(key uint64, o record.Offset) {
	if key == 0 {
		return
	}
	g := d.groups.group(key)
	g.inFlight++
	g.receive, d.groups.of[o] = 0, key
}

// Gone reports that a record will not be delivered again, which unblocks its group.
func (d *Dispatcher) Gone(o record.Offset) {
	d.fairRelease(o)
	if key, ok := d.groups.of[o]; ok {
		delete(d.groups.of, o)
		g := d.groups.all[key]
		g.inFlight--
		d.advance(g)
	}
}

// groupRequeue requeues a group's in-flight record and reports whether it was one. passed
// means that the cursor is already beyond it.
func (d *Dispatcher) groupRequeue(o record.Offset, fresh, passed bool) bool {
	d.fairRelease(o)
	key, ok := d.groups.of[o]
	if !ok {
		return false
	}
	delete(d.groups.of, o)
	g := d.groups.all[key]
	if g.inFlight--; passed {
		d.park(g, requeued{o, fresh})
	}
	d.advance(g)
	return true
}

// advance makes the first record of a group that waits ready, if none is out. g may
// be nil.
func (d *Dispatcher) advance(g *group) {
	switch {
	case g == nil || g.inFlight > 0 || g.ready:
	case len(g.parked) == 0:
		delete(d.groups.all, g.key)
	default:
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

// sameGroup returns the next record of the group that the receive under way has
// had the last one from.
func (d *Dispatcher) sameGroup() (Want, bool) {
	g := d.groups.all[d.groups.same]
	if d.groups.receive == 0 || g == nil || g.receive != d.groups.receive {
		return Want{}, false
	}
	for len(g.parked) > 0 {
		if x := g.parked[0]; d.deliverable(x.offset) {
			return Want{Exact: true, From: x.offset, Limit: x.offset + 1, fresh: x.fresh, parked: d.groups.same}, true
		}
		d.unpark(g)
	}
	return Want{}, false
}

// removeWanted takes the record of a Want that names it, and returns its group if it was
// the group's next.
func (d *Dispatcher) removeWanted(w Want) *group {
	if w.parked != 0 && d.removeSkipped(w) {
		return nil
	}
	if w.parked != 0 {
		d.unpark(d.groups.all[w.parked])
		return nil
	}
	return d.popRequeued(&d.levels[w.Level])
}

// purgeGroups forgets the parked and skipped records, which a purge has
// settled.
func (d *Dispatcher) purgeGroups() {
	d.fair.skipped, d.fair.numSkipped = nil, 0
	for key, g := range d.groups.all {
		g.parked, g.ready = nil, false
		if g.inFlight == 0 {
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
