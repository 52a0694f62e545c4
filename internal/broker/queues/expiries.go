package queues

import (
	"cmp"

	"github.com/polylog-mq/polylog/internal/lib/deadline"
	"github.com/polylog-mq/polylog/internal/record"
)

// expiries is a priority queue of dispatchers, ordered by when their first record
// expires.
type expiries struct{ deadline.Queue[*dispatcher] }

func (x *expiries) next() (record.LogTime, bool) {
	if x.Len() == 0 {
		return 0, false
	}
	return x.First().dueAt, true
}

// popDue removes and returns the dispatchers that are due.
func (x *expiries) popDue(now record.LogTime) (due []*dispatcher) {
	for x.Len() > 0 && x.First().dueAt <= now {
		due = append(due, x.First())
		x.Remove(x.First())
	}
	return due
}

// set schedules a dispatcher's next expiry check.
func (x *expiries) set(d *dispatcher, at record.LogTime) {
	if at == never {
		x.Remove(d)
		return
	}
	d.dueAt = at
	x.Set(d)
}

// Before orders dispatchers by when their first record expires, then by partition.
func (d *dispatcher) Before(o *dispatcher) bool {
	return cmp.Or(cmp.Compare(d.dueAt, o.dueAt), cmp.Compare(d.part.ID(), o.part.ID())) < 0
}
