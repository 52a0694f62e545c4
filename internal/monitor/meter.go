package monitor

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/record"
)

// Meter measures lag. It caches when records were appended, so that a consumer that
// stands still costs one read of the disk, not one per measurement. The zero value is
// ready, and it may be used from any goroutine.
type Meter struct {
	mu sync.Mutex
	// When recent is full it replaces older: entries that are still used survive that.
	recent, older map[place]int64
}

type place struct {
	partition record.PartitionID
	offset    record.Offset
}

const (
	// maxCached bounds each generation of a Meter's cache.
	maxCached = 1 << 15
	// oldestWindow is among how many offsets above its floor a queue's oldest message is sought.
	oldestWindow = 1 << 16
)

// age returns how long ago the first record from an offset on was appended, 0 if there is none.
func (m *Meter) age(q *broker.Queue, o record.Offset) time.Duration {
	at := place{q.ID(), o}
	m.mu.Lock()
	stamp := max(m.recent[at], m.older[at])
	m.mu.Unlock()
	if stamp == 0 {
		if stamp = AppendTime(q, o); stamp == 0 {
			return 0
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.recent == nil || len(m.recent) >= maxCached {
		m.recent, m.older = map[place]int64{}, m.recent
	}
	m.recent[at] = stamp
	return max(time.Since(time.UnixMilli(stamp)), 0)
}

// OldestMessage returns how long ago the oldest message of a queue that is ready, or held
// by a connected consumer, was appended; 0 if there is none or the queue does not answer.
func (m *Meter) OldestMessage(ctx context.Context, q *broker.Queue) time.Duration {
	floor, end := q.Partition().Floor(), q.Partition().LastStable()
	if floor >= end {
		return 0
	}
	spans, err := Await(ctx, func(done func([]broker.Span, error)) { q.Waiting(floor, min(end, floor+oldestWindow), done) })
	if err != nil || len(spans) == 0 {
		return 0
	}
	return m.age(q, spans[0].First)
}

// AppendTime returns when the first record from an offset on was appended, in ms since
// the Unix epoch; 0 if none can be read. It may read the disk.
func AppendTime(q *broker.Queue, o record.Offset) int64 {
	r := q.Browse(o)
	defer r.Close()
	if more, err := r.Fill(); err != nil || !more {
		return 0
	}
	for rec := r.Take(); rec != nil; rec = r.Take() {
		if rec.Offset >= o {
			return r.Appended()
		}
	}
	return 0
}

// Await starts an operation of the broker and waits for its callback, until ctx is done.
func Await[T any](ctx context.Context, start func(done func(T, error))) (T, error) {
	type reply struct {
		v   T
		err error
	}
	answered := make(chan reply, 1)
	start(func(v T, err error) { answered <- reply{v, err} })
	select {
	case a := <-answered:
		return a.v, a.err
	case <-ctx.Done():
		var none T
		return none, ctx.Err()
	}
}

// recountWindow is how many queues are asked at a time.
const recountWindow = 256

// Recount brings the Stats of queues up to date where another node leads them. The only
// error is that of ctx.
func Recount(ctx context.Context, queues []*broker.Queue) error {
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
