package dedup

import (
	"cmp"
	"math"
	"math/bits"

	"github.com/polylog-mq/polylog/internal/lib/deadline"
	"github.com/polylog-mq/polylog/internal/record"
)

// look returns when a producer last seen at the given time expires: 24 hours later, rounded up
// so that many producers share a tick.
func look(seen record.LogTime) record.LogTime { return ((seen+ExpiryMs)/lookMs + 1) * lookMs }

// NextDeadline returns the log time at which Tick has work to do, and false if
// the table is empty.
func (t *Table) NextDeadline() (record.LogTime, bool) {
	if deadline.Len(&t.due) == 0 {
		return 0, false
	}
	return max(t.later, deadline.First(&t.due).due), true
}

// Tick expires producers that have been idle for 24 hours. It processes a bounded number of
// leaves; NextDeadline stays in the past while more remain. If hold is set, nothing expires.
func (t *Table) Tick(now record.LogTime, hold bool) {
	if hold {
		t.later = now + lookMs
		return
	}
	for n := 0; n < leavesPerTick && deadline.Len(&t.due) > 0 && deadline.First(&t.due).due <= now; n++ {
		t.forget(deadline.First(&t.due), now-now%lookMs-ExpiryMs)
	}
}

// forget removes the leaf's producers that were not seen since limit, and
// brings its deadline up to date.
func (t *Table) forget(l *leaf, limit record.LogTime) {
	t.touch(l)
	oldest := record.LogTime(math.MaxInt64)
	for rest := l.used; rest > 0; rest &= rest - 1 {
		i := bits.TrailingZeros64(rest)
		p := &l.slots[i]
		if p.seen() >= limit {
			oldest = min(oldest, p.seen())
			continue
		}
		delete(t.index, p.key)
		l.used &^= 1 << i
		t.free = min(t.free, int(l.number))
	}
	if l.used > 0 {
		l.due = look(oldest)
		deadline.Set(&t.due, l)
		return
	}
	deadline.Remove(&t.due, l)
	t.leaves[l.number] = nil
	for len(t.leaves) > 0 && t.leaves[len(t.leaves)-1] == nil {
		t.leaves = t.leaves[:len(t.leaves)-1]
	}
}

// forgetOldest makes room in a full table. It finds the first leaf that contains the
// longest-idle producers, comparing idle times in whole minutes, and evicts those producers
// from that leaf.
func (t *Table) forgetOldest() {
	for {
		l := deadline.First(&t.due)
		due := l.due
		t.forget(l, math.MinInt64)
		if l.due == due {
			break
		}
	}
	l := deadline.First(&t.due)
	t.forget(l, l.due-ExpiryMs)
}

// Before orders leaves by deadline, then by number, so that the leaves a bounded tick visits do
// not depend on insertion order.
func (l *leaf) Before(o *leaf) bool {
	return cmp.Or(cmp.Compare(l.due, o.due), cmp.Compare(l.number, o.number)) < 0
}
