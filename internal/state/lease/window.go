package lease

import "github.com/polylog-mq/polylog/internal/record"

// The delivery window of a priority is the logged limit up to which its records may have been delivered.

// markDelivered adds to the next report that the records of priority n below offset o were
// delivered.
func (d *Dispatcher) markDelivered(n uint8, o record.Offset) {
	for i := range d.unreported.Marks {
		if m := &d.unreported.Marks[i]; m.Priority == n {
			m.Below = max(m.Below, o)
			return
		}
	}
	d.unreported.Marks = append(d.unreported.Marks, Mark{n, o})
}

// checkWindow reports whether a record lies within the delivery window of its priority, and
// requests a larger window before the current one runs out. If the record is beyond the window,
// checkWindow requests larger windows for all priorities at once, so that a consumer then gets
// all available records together.
func (d *Dispatcher) checkWindow(n uint8, o record.Offset) bool {
	if d.stopped || d.shrinking {
		return false
	}
	d.extendWindow(n, o)
	if o < d.set.Marked(n) {
		return true
	}
	for m := range d.levels {
		if d.nonEmpty[m/64]&(1<<(m%64)) != 0 {
			d.extendWindow(uint8(m), d.levels[m].cursor)
		}
	}
	return false
}

// extendWindow requests that a level's delivery window extend beyond o, if little
// of it is left.
func (d *Dispatcher) extendWindow(n uint8, o record.Offset) {
	l := &d.levels[n]
	if o+d.ahead/2 >= d.set.Marked(n) && o+d.ahead/2 >= l.requestedMark {
		l.requestedMark = o + d.ahead
		d.unreported.Marks = append(d.unreported.Marks, Mark{n, l.requestedMark})
	}
}

// SetWindow makes the delivery window extend n offsets ahead, clamped to [minWindow,
// maxWindow]. n is the number of deliveries expected soon.
func (d *Dispatcher) SetWindow(n int64) {
	d.ahead = record.Offset(min(max(n, minWindow), maxWindow))
}
