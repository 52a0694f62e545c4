package lease

import "github.com/polylog-mq/polylog/internal/record"

// fair is the dispatcher's state for a Fair set, whose tenants are the record keys. A
// busy tenant's records are put aside in favour of others. The scan is bounded: each
// delivery allows looksPerRecord more to be skipped.
type fair struct {
	// of maps in-flight records to tenants; out counts them per tenant.
	of  map[record.Offset]uint64
	out map[uint64]int
	// aside lists the few tenants with skipped records; put counts those records.
	aside []*aside
	put   int
	// looks is how many records may be put aside before one is given.
	looks int
}

// aside is the records of a tenant that were passed over.
type aside struct {
	tenant  uint64
	records backHeap
}

// busy reports whether a tenant has a large share of the records in flight.
func (d *Dispatcher) busy(tenant uint64) bool {
	n := int64(d.fair.out[tenant])
	return n >= busyLeast && n*busyPart > d.Leased()
}

// putAside passes over a record whose tenant is busy, and reports whether it did.
func (d *Dispatcher) putAside(w Want, f Found) bool {
	x := &d.fair
	if f.Group == 0 || x.looks == 0 || x.put >= maxParked || !d.busy(f.Group) {
		return false
	}
	d.levels[w.Level].cursor = f.Offset + 1
	x.looks--
	x.put++
	for _, a := range x.aside {
		if a.tenant == f.Group {
			a.records.add(backItem{f.Offset, true})
			return true
		}
	}
	x.aside = append(x.aside, &aside{f.Group, backHeap{{f.Offset, true}}})
	return true
}

// first returns the oldest skipped record of a tenant that is no longer busy or, if all
// is set, of any tenant.
func (d *Dispatcher) first(all bool) (w Want, ok bool) {
	x := &d.fair
	for i := 0; i < len(x.aside); i++ {
		a := x.aside[i]
		for len(a.records) > 0 && !d.mayGive(a.records[0].offset) {
			d.takeAside(a)
		}
		if len(a.records) == 0 {
			x.aside = append(x.aside[:i], x.aside[i+1:]...)
			i--
			continue
		}
		if o := a.records[0].offset; (!ok || o < w.From) && (all || !d.busy(a.tenant)) {
			w, ok = Want{Exact: true, From: o, Limit: o + 1, fresh: true, parked: a.tenant}, true
		}
	}
	return w, ok
}

func (d *Dispatcher) takeAside(a *aside) {
	a.records.drop()
	d.fair.put--
}

// dropAside takes the record of a Want from those that were put aside, and reports whether
// it was there.
func (d *Dispatcher) dropAside(w Want) bool {
	for _, a := range d.fair.aside {
		if a.tenant == w.parked {
			d.takeAside(a)
			return true
		}
	}
	return false
}

// fairOut counts a tenant's record as in flight; fairGone undoes that.
func (d *Dispatcher) fairOut(tenant uint64, o record.Offset) {
	x := &d.fair
	if x.of == nil {
		x.of, x.out = map[record.Offset]uint64{}, map[uint64]int{}
	}
	x.looks = min(x.looks+looksPerRecord, maxLooks)
	x.of[o] = tenant
	x.out[tenant]++
}

func (d *Dispatcher) fairGone(o record.Offset) {
	x := &d.fair
	if tenant, ok := x.of[o]; ok {
		delete(x.of, o)
		if x.out[tenant]--; x.out[tenant] == 0 {
			delete(x.out, tenant)
		}
	}
}
