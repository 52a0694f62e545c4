package topic

import (
	"cmp"
	"math"

	"github.com/polylog-mq/polylog/internal/lib/deadline"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/removal"
)

// Retention removes whole segments, oldest first, as Kafka does: segments whose largest
// timestamp is older than retention.ms, and segments that can be removed without shrinking the
// partition below retention.bytes. Only ticks apply retention. A partition waits in a heap
// until the earliest time at which its oldest segment may expire. Appends to that segment can
// only delay its expiry, so they need not update the heap.

// NextDeadline returns the log time at which Tick has work to do, and false if
// no partition has anything that can expire.
func (s *Partitions) NextDeadline() (record.LogTime, bool) {
	if deadline.Len(&s.due) == 0 {
		return 0, false
	}
	return deadline.First(&s.due).due, true
}

// Tick applies retention by time and size and advances the compaction bounds. It processes a
// bounded number of partitions; NextDeadline stays in the past while more remain. If hold is
// set, deletion is postponed.
func (s *Partitions) Tick(now record.LogTime, hold bool, fx *Effects) {
	for range retentionPerTick {
		if deadline.Len(&s.due) == 0 || deadline.First(&s.due).due > now {
			return
		}
		p := deadline.First(&s.due)
		s.touch(p)
		if !hold && !p.Trashed() {
			s.retain(now, p, fx)
			s.compact(now, p, fx)
		}
		s.reschedule(p, p.nextLook(now))
	}
}

// retain removes the segments of p that exceed its retention time or size.
func (s *Partitions) retain(now record.LogTime, p *Partition, fx *Effects) {
	set := p.topic.settings
	start, why := p.start, removal.Age
	for p.bytes > 0 && (p.expired(now) || p.oversize(set)) && (set.Lease == "" || p.oldestEnd() <= p.keep) {
		why = removal.Size
		if p.expired(now) {
			why = removal.Age
		}
		from := max(start, p.start)
		start = s.removeOldest(p)
		s.count(now, p, from, start, why)
	}
	if start > p.start {
		s.raise(p, start, why, fx)
	}
}

// oldestEnd returns the offset after the first segment.
func (p *Partition) oldestEnd() record.Offset {
	if len(p.sealed) > 0 {
		return p.endOf(0)
	}
	return p.next
}

// Keep tells a queue's partition that the records below o are settled. If the retention is not
// 0, those records are removed once they are that many ms old. Neither value is checkpointed:
// the lease set supplies both again after a restore.
func (p *Partition) Keep(o record.Offset, retention int64) { p.keep, p.keepFor = o, max(retention, 0) }

// retention returns for how many ms the partition keeps records, and false if it
// removes none by itself.
func (p *Partition) retention() (ms int64, ok bool) {
	set := p.topic.settings
	if set.Mirror.followsSource() {
		return 0, false
	}
	if set.Lease != "" {
		return p.keepFor, p.keepFor > 0
	}
	return set.RetentionMs, set.Delete
}

// oldest returns the first segment. It exists if p.bytes > 0.
func (p *Partition) oldest() *segment {
	if len(p.sealed) > 0 {
		return &p.sealed[0]
	}
	return &p.active
}

func (p *Partition) expired(now record.LogTime) bool {
	ms, ok := p.retention()
	return ok && ms >= 0 && int64(now)-p.oldest().stamp > ms
}

func (p *Partition) oversize(set *Settings) bool {
	keep := set.RetentionBytes
	if fault.On(fault.GreedyRetention) {
		keep -= keep / 2
	}
	return set.Delete && keep >= 0 && !set.Mirror.followsSource() && p.bytes-p.oldest().bytes >= keep
}

// The constant never is later than any log time.
const never = record.LogTime(math.MaxInt64)

// nextLook returns when a tick should next check p: after now, and rounded up so that many
// partitions share a tick.
func (p *Partition) nextLook(now record.LogTime) record.LogTime {
	if p.Trashed() {
		return never
	}
	set := p.topic.settings
	c, at := p.compactable(now)
	if c != p.compaction {
		at = now
	}
	ms, ok := p.retention()
	switch {
	case p.bytes == 0 || !ok:
	case p.oversize(set):
		at = now
	case ms >= 0:
		at = min(at, later(p.oldest().stamp, ms))
	}
	at = max(at, now)
	if at > never-2*retentionInterval {
		return never
	}
	return (at/retentionInterval + 1) * retentionInterval
}

// schedule ensures that a tick checks p in time. It only moves the check earlier: if appends
// could postpone it, a busy partition would never be checked.
func (s *Partitions) schedule(now record.LogTime, p *Partition) {
	if at := p.nextLook(now); at != never && (!p.Queued() || at < p.due) {
		s.touch(p)
		s.reschedule(p, at)
	}
}

// reschedule sets when a tick looks at p next.
func (s *Partitions) reschedule(p *Partition, at record.LogTime) {
	if at == never {
		s.unschedule(p)
		return
	}
	p.due = at
	deadline.Set(&s.due, p)
}

func (s *Partitions) unschedule(p *Partition) {
	deadline.Remove(&s.due, p)
	p.due = 0
}

// Before orders partitions by deadline, then by id, so that the partitions a bounded tick
// visits do not depend on insertion order.
func (p *Partition) Before(o *Partition) bool {
	return cmp.Or(cmp.Compare(p.due, o.due), cmp.Compare(p.id, o.id)) < 0
}
