package dedup

import (
	"github.com/polylog-mq/polylog/internal/lib/deadline"
	"github.com/polylog-mq/polylog/internal/record"
)

// RewindTime follows log time back to now: no producer was seen later than that.
func (t *Table) RewindTime(now record.LogTime) {
	t.later = 0
	for _, l := range t.leaves {
		if l == nil {
			continue
		}
		t.touch(l)
		for i := range l.slots {
			for j, at := range l.slots[i].time {
				l.slots[i].time[j] = min(at, now)
			}
		}
		l.due = min(l.due, look(now))
		deadline.Set(&t.due, l)
	}
}
