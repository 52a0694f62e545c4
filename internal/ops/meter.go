package ops

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/record"
)

// Meter measures lag. It caches the append times of records, so that a stalled consumer costs
// one disk read in total, not one per measurement. It is safe for concurrent use.
type Meter struct {
	// Now returns the time by which records are dated. It must be set before the first use.
	Now func() time.Time
	// Rollback feeds the check losses.
	Rollback RollbackWatch

	mu sync.Mutex
	// The cache has two generations. When Meter.recent is full, it becomes Meter.older. An
	// entry that is looked up in Meter.older is copied into Meter.recent.
	recent, older map[place]int64
}

// place is the key of a cached time.
type place struct {
	partition record.PartitionID
	offset    record.Offset
	// These three queue counters are set when the cached time is that of a queue's oldest
	// message. The oldest message cannot change unless one of the counters does.
	waiting, settled, published int64
	// open is the last stable offset plus 1 while a transaction is open. Its abort can change which record is first.
	open record.Offset
}

// maxCached bounds each generation of a Meter's cache.
const maxCached = 1 << 15

// Age returns how long ago the first record at or after offset o was appended. It is 0 if there is no such record, and
// otherwise positive.
func (m *Meter) Age(q *queues.Queue, o record.Offset) (time.Duration, error) {
	at := place{partition: q.ID(), offset: o}
	bounds, _ := q.Partition().LastBounds()
	if bounds.Stable < bounds.High {
		at.open = bounds.Stable + 1
	}
	return m.since(at, func() (int64, error) { return q.AppendTime(o) })
}

// since returns the age of a cached timestamp. On a cache miss it calls find, which returns 0
// if there is no timestamp.
func (m *Meter) since(at place, find func() (int64, error)) (_ time.Duration, err error) {
	m.mu.Lock()
	stamp, recent := m.recent[at]
	if !recent {
		stamp = m.older[at]
	}
	m.mu.Unlock()
	if stamp == 0 {
		stamp, err = find()
		if stamp == 0 {
			return 0, err
		}
	}
	// A record that a wrong clock has dated in the future ages from now on, or a consumer that is
	// stuck at it would never be behind.
	now := m.Now()
	if stamp > now.UnixMilli() {
		stamp, recent = now.UnixMilli(), false
	}
	if !recent {
		m.mu.Lock()
		if m.recent == nil || len(m.recent) >= maxCached {
			m.recent, m.older = map[place]int64{}, m.recent
		}
		m.recent[at] = stamp
		m.mu.Unlock()
	}
	return max(now.Sub(time.UnixMilli(stamp)), 1), nil
}

// OldestMessage returns the age of a queue's oldest message that is ready or held by a
// connected consumer. It returns 0 if there is no such message, or if the queue does not
// respond.
func (m *Meter) OldestMessage(ctx context.Context, q *queues.Queue) time.Duration {
	s := q.Stats()
	if s.Ready+s.Unacked == 0 {
		return 0
	}
	log, err := q.Partition().Log()
	if err != nil {
		return 0
	}
	floor, end := log.LogStartOffset(), log.LastStable()
	if floor >= end {
		return 0
	}
	at := place{partition: q.ID(), offset: floor, waiting: s.Ready + s.Unacked, settled: s.Settled, published: s.Published}
	age, _ := m.since(at, func() (int64, error) {
		spans, err := broker.AwaitValueContext(ctx, func(done func([]queues.Span, error)) { q.Waiting(floor, end, done) })
		if err != nil || len(spans) == 0 {
			return 0, err
		}
		return q.AppendTime(spans[0].First)
	})
	return age
}

// recountWindow is the number of queues that Recount queries concurrently.
const recountWindow = 256

// Recount refreshes the Stats of the queues that another node leads. It fails only if ctx ends.
func Recount(ctx context.Context, queues []*queues.Queue) error {
	counted := make(chan struct{}, recountWindow)
	done := func() { counted <- struct{}{} }
	for some := range slices.Chunk(queues, recountWindow) {
		for _, q := range some {
			q.Count(done)
		}
		for range some {
			select {
			case <-counted:
			case <-ctx.Done():
				return ctx.Err()
			}
		}
	}
	return nil
}
