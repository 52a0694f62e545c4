package load

import (
	"context"
	"encoding/binary"
	"errors"
	"sync"
	"time"

	hdr "github.com/HdrHistogram/hdrhistogram-go"
)

// Share is a load in which a new share group accepts every record of a topic, from the earliest
// offset. Each consumer has one ShareFetch in flight, which also acknowledges the previous
// fetch.
type Share struct {
	Addr, Topic string
	Consumers   int
	MaxRecords  int  // per fetch
	Exact       bool // record-limit mode
	Size        int  // bytes of value per record
	// Feed, if set, produces timestamped records during the load, and latency runs from a
	// record's scheduled send time until a consumer has it. Otherwise latency is the duration
	// of a fetch.
	Feed *Produce
	// If Backlog is not 0, the warm-up ends early after Backlog/10 records, and the measured
	// time after Backlog/2 records, so that no partition runs empty.
	Warmup, Duration time.Duration
	Backlog          int64
}

// shareTally counts the records that the consumers receive in the current phase.
type shareTally struct {
	mu      sync.Mutex
	result  Result
	latency *hdr.Histogram
	enough  int64
	end     context.CancelFunc
}

// phase resets the tally, and counts until d has passed or enough records have arrived.
func (t *shareTally) phase(ctx context.Context, d time.Duration, enough int64) Result {
	ctx, end := context.WithTimeout(ctx, d)
	defer end()
	t.mu.Lock()
	t.result, t.enough, t.end = Result{}, enough, end
	t.latency.Reset()
	began := time.Now()
	t.mu.Unlock()
	<-ctx.Done()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.result.Seconds, t.result.Latency = time.Since(began).Seconds(), Summarize(t.latency)
	return t.result
}

func (t *shareTally) add(records int64, since []time.Time) {
	now := time.Now()
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, at := range since {
		Record(t.latency, now.Sub(at))
	}
	t.result.Requests++
	t.result.Records += records
	if t.enough > 0 && t.result.Records >= t.enough {
		t.end()
	}
}

// Run drives the load; see Produce.Run.
func (s Share) Run(parent context.Context, onCount, onEnd func()) (Result, error) {
	ctx, cancel := context.WithCancelCause(parent)
	defer cancel(nil)
	members, err := s.join(ctx)
	if err != nil {
		return Result{}, err
	}
	tally := &shareTally{latency: NewHistogram()}
	var wg sync.WaitGroup
	for _, m := range members {
		wg.Go(func() { cancel(s.consume(m, tally)) })
	}
	var fed error
	// A server initializes a share partition on the group's first fetch. Exclude that time.
	if s.Feed == nil {
		tally.phase(ctx, 30*time.Second, 1)
	} else {
		tally.phase(ctx, 500*time.Millisecond, 0)
		wg.Go(func() { _, fed = s.Feed.Run(parent, func() {}, func() {}) })
	}
	tally.phase(ctx, s.Warmup, s.Backlog/10)
	onCount()
	r := tally.phase(ctx, s.Duration, s.Backlog/2)
	onEnd()
	r.Bytes, err = r.Records*int64(s.Size), context.Cause(ctx)
	cancel(nil)
	wg.Wait()
	return r, errors.Join(err, fed)
}

// consume fetches until the member's connection is closed.
func (s Share) consume(m *shareMember, tally *shareTally) error {
	var since []time.Time
	for {
		since = append(since[:0], time.Now())
		records, batches, err := m.fetch()
		if err != nil {
			return err
		}
		if s.Feed != nil {
			since = since[:0]
			for _, b := range batches {
				if err := eachBatch(b, func(b []byte, _, _ int64) {
					since = append(since, time.Unix(0, int64(binary.BigEndian.Uint64(b[stampAt:]))))
				}); err != nil {
					return err
				}
			}
		}
		tally.add(records, since)
	}
}
