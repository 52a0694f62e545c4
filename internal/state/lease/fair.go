package lease

import "github.com/polylog-mq/polylog/internal/record"

// fair is the dispatcher's state for a lease set with Settings.Fair, in which each record key
// is a tenant. A busy tenant's records are skipped in favour of other tenants' records. The
// scan is bounded: each delivery allows skipsPerRecord more records to be skipped.
type fair struct {
	// tenantOf maps in-flight records to tenants; inFlight counts them per tenant.
	tenantOf map[record.Offset]uint64
	inFlight map[uint64]int
	// skipped lists the few tenants with skipped records; numSkipped counts those records.
	skipped    []*skippedRecords
	numSkipped int
	// skipBudget is how many more records may be skipped before the dispatcher must deliver
	// one.
	skipBudget int
}

// skippedRecords is the records of a tenant that were skipped.
type skippedRecords struct {
	tenant  uint64
	records offsetHeap
}

// busy reports whether a tenant has a large share of the records in flight.
func (d *Dispatcher) busy(tenant uint64) bool {
	n := int64(d.fair.inFlight[tenant])
	return n >= busyMinRecords && n*busyDivisor > d.Leased()
}

// skipIfBusy skips a record whose tenant is busy, and reports whether it did.
func (d *Dispatcher) skipIfBusy(w Want, f Found) bool {
	x := &d.fair
	if f.Group == 0 || x.skipBudget == 0 || x.numSkipped >= maxParked || !d.busy(f.Group) {
		return false
	}
	d.levels[w.Priority].cursor = f.Offset + 1
	x.skipBudget--
	x.numSkipped++
	for _, a := range x.skipped {
		if a.tenant == f.Group {
			a.records.add(requeued{f.Offset, true})
			return true
		}
	}
	x.skipped = append(x.skipped, &skippedRecords{f.Group, offsetHeap{{f.Offset, true}}})
	return true
}

// oldestSkipped returns the oldest skipped record of a tenant that is no longer busy or, if the
// argument is true, of any tenant.
func (d *Dispatcher) oldestSkipped(all bool) (w Want, ok bool) {
	x := &d.fair
	for i := 0; i < len(x.skipped); i++ {
		a := x.skipped[i]
		for len(a.records) > 0 && !d.deliverable(a.records[0].offset) {
			d.popSkipped(a)
		}
		if len(a.records) == 0 {
			x.skipped = append(x.skipped[:i], x.skipped[i+1:]...)
			i--
			continue
		}
		if o := a.records[0].offset; (!ok || o < w.From) && (all || !d.busy(a.tenant)) {
			w, ok = Want{Exact: true, From: o, Limit: o + 1, fresh: true, parked: a.tenant}, true
		}
	}
	return w, ok
}

func (d *Dispatcher) popSkipped(a *skippedRecords) {
	a.records.drop()
	d.fair.numSkipped--
}

// removeSkipped removes the wanted record from its tenant's skipped records, and reports
// whether that tenant had skipped records.
func (d *Dispatcher) removeSkipped(w Want) bool {
	for _, a := range d.fair.skipped {
		if a.tenant == w.parked {
			d.popSkipped(a)
			return true
		}
	}
	return false
}

// fairAcquire counts a tenant's record as in flight; fairRelease undoes that.
func (d *Dispatcher) fairAcquire(tenant uint64, o record.Offset) {
	x := &d.fair
	if x.tenantOf == nil {
		x.tenantOf, x.inFlight = map[record.Offset]uint64{}, map[uint64]int{}
	}
	x.skipBudget = min(x.skipBudget+skipsPerRecord, maxSkipBudget)
	x.tenantOf[o] = tenant
	x.inFlight[tenant]++
}

func (d *Dispatcher) fairRelease(o record.Offset) {
	x := &d.fair
	if tenant, ok := x.tenantOf[o]; ok {
		delete(x.tenantOf, o)
		x.inFlight[tenant]--
		if x.inFlight[tenant] == 0 {
			delete(x.inFlight, tenant)
		}
	}
}
