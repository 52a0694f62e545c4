package lease

import (
	"cmp"
	"maps"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/removal"
)

// Idle reports whether the dispatcher has nothing to report.
func (d *Dispatcher) Idle() bool {
	return d.unreported.Items() == 0
}

// CanDelayReport reports whether the dispatcher's report can be delayed: it holds only
// a few ranges of settled records, and the dispatcher is not Strict.
func (d *Dispatcher) CanDelayReport() bool {
	n := len(d.unreported.Settled) + len(d.unreported.Removed)
	return d.unreported.Items() == n && n < maxDelayedRanges && !d.Strict()
}

// Take returns the decisions made since the last call, at most limit items of
// each list.
func (d *Dispatcher) Take(limit int) Change {
	c := Change{
		Partition: d.set.id, Bytes: d.unreported.Bytes,
		Settled: cut(&d.unreported.Settled, limit), Marks: cut(&d.unreported.Marks, limit),
		TimedLeases: cut(&d.unreported.TimedLeases, limit), Term: d.term,
	}
	d.takeAnnotations(&c, limit)
	if len(d.unreported.Annotated) == 0 { // an outcome must not overtake its annotations
		c.Returned = cut(&d.unreported.Returned, limit)
	}
	if len(d.unreported.Annotated)+len(d.unreported.Returned) == 0 { // a dead letter shows the record's earlier returns
		c.DeadLettered = cut(&d.unreported.DeadLettered, limit)
	}
	if d.unreported.Items() == len(d.unreported.Removed) { // a purge must not overtake the outcomes that its ranges cover
		c.Removed = cut(&d.unreported.Removed, limit)
	}
	d.unreported.Bytes = 0
	d.marksInFlight += len(c.Marks)
	c.records = c.count()
	c.mergeSettled()
	return c
}

// remove settles unleased records for a reason. size is that of their bodies.
func (d *Dispatcher) remove(r Range, size int32, why removal.Reason) {
	if why == removal.Purged && fault.On(fault.PurgeCountsAsAck) {
		d.settleRange(r, size)
		return
	}
	d.addPendingBytes(size)
	d.pending += r.Len()
	list := d.unreported.Removed
	if n := len(list); n > 0 && list[n-1].Reason == why && list[n-1].Last+1 == r.First {
		list[n-1].Last = r.Last
		return
	}
	d.unreported.Removed = append(list, Removal{r, why})
}

// cut takes the first items of a list.
func cut[T any](list *[]T, limit int) []T {
	if len(*list) <= limit {
		taken := *list
		*list = nil
		return taken
	}
	taken := (*list)[:limit:limit]
	*list = (*list)[limit:]
	return taken
}

// count returns how many records the change settles, dead-letters or leases.
func (c *Change) count() (n int64) {
	for _, r := range c.Settled {
		n += r.Len()
	}
	for _, r := range c.Removed {
		n += r.Len()
	}
	for _, d := range c.DeadLettered {
		n += d.Len()
	}
	for i := range c.TimedLeases {
		if c.TimedLeases[i].What == TimedGrant {
			n++
		}
	}
	return n
}

// Items returns the total length of the change's lists. Annotations also count by their size.
func (c *Change) Items() int {
	return len(c.Settled) + len(c.Removed) + len(c.Returned) + len(c.DeadLettered) + len(c.Marks) + len(c.TimedLeases) +
		len(c.Annotated) + c.annotationBytes/annotationBytesPerItem
}

// mergeSettled sorts and merges the settled ranges.
func (c *Change) mergeSettled() {
	if len(c.Settled) < 2 {
		return
	}
	slices.SortFunc(c.Settled, func(a, b Range) int { return cmp.Compare(a.First, b.First) })
	kept := c.Settled[:1]
	for _, r := range c.Settled[1:] {
		if last := &kept[len(kept)-1]; r.First <= last.Last+1 {
			last.Last = max(last.Last, r.Last)
			continue
		}
		kept = append(kept, r)
	}
	c.Settled = kept
}

// Refused hands a change back to the dispatcher after it could not be logged. The dispatcher
// includes it in the next report.
func (d *Dispatcher) Refused(c *Change) {
	out := &d.unreported
	d.pending -= c.records
	out.Bytes += c.Bytes
	out.Settled = append(c.Settled, out.Settled...)
	out.Removed = append(c.Removed, out.Removed...)
	out.Returned = append(c.Returned, out.Returned...)
	out.DeadLettered = append(c.DeadLettered, out.DeadLettered...)
	out.Marks = append(c.Marks, out.Marks...)
	d.marksInFlight -= len(c.Marks)
	out.TimedLeases = append(c.TimedLeases, out.TimedLeases...)
	out.Annotated = append(c.Annotated, out.Annotated...)
	out.annotationBytes += c.annotationBytes
	d.pending += c.count()
}

// Applied tells the dispatcher that a change was applied. The caller must first pass each
// record in Effects.Requeued to Requeue.
func (d *Dispatcher) Applied(c *Change) {
	d.pending -= c.records
	d.pendingBytes -= c.Bytes
	d.marksInFlight -= len(c.Marks)
	d.shrinking = d.shrinking && d.marksInFlight+len(d.unreported.Marks) > 0
	for i := range c.TimedLeases {
		d.timedLeaseApplied(&c.TimedLeases[i])
	}
	for _, x := range c.Returned {
		d.returnApplied(x)
	}
	d.annotationsApplied(c)
	d.forgetSettledGaps()
	maps.DeleteFunc(d.discarding, func(o record.Offset, _ struct{}) bool { return d.set.Settled(o) })
	if len(d.pendingLevels) == 0 {
		return
	}
	for _, x := range c.DeadLettered {
		for o := x.First; o <= x.Last; o++ {
			delete(d.pendingLevels, o)
		}
	}
}

// Requeue requeues a record. It is called before Applied.
func (d *Dispatcher) Requeue(r Returned) {
	level := r.Priority
	if n, ok := d.pendingLevels[r.Offset]; ok {
		level = n
	}
	d.requeue(level, r.Offset, false)
}

// Free makes a held record deliverable. It counts as redelivered only if it was returned before.
func (d *Dispatcher) Free(n uint8, o record.Offset) {
	if d.leasedInBackoff[o] {
		delete(d.leasedInBackoff, o)
		return
	}
	n = min(n, uint8(len(d.levels)-1))
	fresh := d.set.Attempts(o) == 0
	l := &d.levels[n]
	if fresh && l.cursor <= o && o < min(l.deliveredBefore, d.txns.admitted) && !d.set.settings.Grouped && d.set.NextReady(l.cursor) == o {
		l.cursor = o + 1 // otherwise the scan would flag the record as redelivered
	}
	d.requeue(n, o, fresh)
}

// Stop ends deliveries when the node shuts down. It adds to the next report how far deliveries
// went, so that the next leader does not flag undelivered records as redelivered. A Strict
// dispatcher needs no such report, because it logs every delivery.
func (d *Dispatcher) Stop() {
	d.stopped = true
	for i := range d.levels {
		n, l := uint8(i), &d.levels[i]
		if went := max(l.cursor, l.deliveredBefore); went < min(d.set.Marked(n), d.set.next) {
			d.unreported.Marks = append(d.unreported.Marks, Mark{n, d.set.next}, Mark{n, went}) // see Change.Marks
		}
	}
}

// Purge settles everything that is ready, and returns how many records that was.
func (d *Dispatcher) Purge() int64 {
	n := d.Ready()
	leased := d.leases.sorted()
	keep := slices.AppendSeq(leased, maps.Keys(d.pendingLevels))
	keep = slices.AppendSeq(keep, maps.Keys(d.granting))
	slices.Sort(keep)
	keep = slices.Compact(keep)
	limit := min(d.set.next, d.txns.admitted)
	for o := d.set.NextReady(d.set.firstUnsettled); o < limit; {
		end := min(d.set.readyEnd(o), limit)
		for ; len(keep) > 0 && keep[0] < end; keep = keep[1:] {
			if keep[0] > o {
				d.remove(Range{o, keep[0] - 1}, 0, removal.Purged)
			}
			o = max(o, keep[0]+1)
		}
		if o < end {
			d.remove(Range{o, end - 1}, 0, removal.Purged)
		}
		o = d.set.NextReady(end)
	}
	for i := range d.levels {
		l := &d.levels[i]
		l.cursor, l.requeued = max(l.cursor, limit), nil
	}
	d.purgeGroups()
	if b := d.ReadyBytes(); b > 0 && d.set.held == 0 {
		d.unreported.Bytes += b
		d.pendingBytes += b
	}
	return n
}

// readyEnd returns the exclusive end of the run of ready offsets that starts at
// o, at most the end of o's chunk.
func (s *Set) readyEnd(o record.Offset) record.Offset {
	end := min(record.Offset(chunkOf(o)+1)<<chunkBits, s.next)
	c := s.chunks[chunkOf(o)]
	if c == nil {
		return end
	}
	for _, over := range [...]*offsets{&c.settled, &c.held} {
		if x, ok := over.from(low(o)); ok {
			end = min(end, o+record.Offset(x.lo-low(o)))
		}
	}
	return end
}
