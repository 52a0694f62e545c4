package tiers

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/polylog-mq/polylog/internal/store"
)

// Producers can be faster than the uploads. While the disk is short and the bucket is freeing it, the
// node limits its writes to a rate at which the remaining room lasts roomTime. The room therefore
// shrinks until producers have the speed of the uploads, and they are never refused.

// slowdown holds the state of that limit. Times are on the monotonic clock.
type slowdown struct {
	// freeing is set while uploads and evictions can be expected to free space.
	freeing atomic.Bool
	// tiered is the size of the live objects at the last tick, and progressAt is when it last grew or
	// the disk last had room. Only tick uses them.
	tiered     int64
	progressAt time.Duration

	// limited is set while the limit applies, and the fields below are valid.
	limited atomic.Bool
	mu      sync.Mutex
	// excess is by how many bytes the writes were ahead of the limit at the time at. appended is the
	// store's count of bytes at that time.
	excess   float64
	at       time.Duration
	appended uint64
	// total is for how long producers had to wait since the node started.
	total time.Duration
}

// watchFreeing decides whether waiting can help producers. If the bucket fails, hangs or has nothing
// to take, they keep their speed and are refused once the disk is full.
func (t *Tiers) watchFreeing() {
	s, status, now := &t.slowdown, t.status(false), t.node.Clock.Mono()
	if !t.diskShort() || status.Bytes > s.tiered {
		s.progressAt = now
	}
	s.tiered = status.Bytes
	s.freeing.Store(status.Err == nil && status.Objects+status.WaitingBytes > 0 && now-s.progressAt < progressTimeout)
}

// SpaceWanted returns how many bytes must be freed to keep a margin before producers are slowed, or 0 if they
// would not be.
func (t *Tiers) SpaceWanted() int64 {
	if !t.slowdown.freeing.Load() {
		return 0
	}
	return max(t.usedAbove(shortPercent-2), 0)
}

// producersMustWait reports whether the node's writes are ahead of the limit. It counts everything
// that the node logs, also as a follower. Each write calls it, from any goroutine.
func (t *Tiers) producersMustWait(h *store.Health) bool {
	s := &t.slowdown
	if !s.freeing.Load() || h.State >= store.DiskFull || usedAbove(h, shortPercent) <= 0 {
		if s.limited.Load() {
			s.limited.Store(false)
		}
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	now, appended := t.node.Clock.Mono(), t.store.Stats().Appended.Load()
	if !s.limited.Swap(true) {
		s.excess, s.at, s.appended = 0, now, appended
	}
	rate := max(float64(h.Room)/roomTime.Seconds(), minWriteRate)
	if s.excess > 0 {
		s.total += min(now-s.at, time.Duration(s.excess/rate*float64(time.Second)))
	}
	s.excess = max(s.excess-rate*(now-s.at).Seconds(), -rate*burstTime.Seconds())
	s.excess = min(s.excess+float64(appended-s.appended), rate*maxProducerWait.Seconds())
	s.at, s.appended = now, appended
	return s.excess > 0
}

func (s *slowdown) waited() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.total
}
