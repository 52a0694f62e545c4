package shard

import (
	"math"
	"sync/atomic"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/lib/clock"
)

// healthCache caches the node's health, which is too costly to compute for every append.
type healthCache struct {
	clock       clock.Clock
	refresh     func() Health
	refreshedAt atomic.Int64 // clock.Mono
	last        atomicptr.Pointer[Health]
}

func newHealthCache(c clock.Clock, refresh func() Health) *healthCache {
	h := refresh()
	k := &healthCache{clock: c, refresh: refresh}
	k.refreshedAt.Store(math.MinInt64 / 2)
	atomicptr.Store(&k.last, &h)
	return k
}

// get returns the node's health as it was at most maxHealthAge ago. Any goroutine may call it.
func (k *healthCache) get() *Health {
	now, asked := int64(k.clock.Mono()), k.refreshedAt.Load()
	if time.Duration(now-asked) >= maxHealthAge && k.refreshedAt.CompareAndSwap(asked, now) {
		h, last := k.refresh(), atomicptr.Load(&k.last)
		h.exhaustedAt = time.Duration(now)
		if last.Memory.Exhausted() {
			h.exhaustedAt = last.exhaustedAt
		}
		atomicptr.Store(&k.last, &h)
	}
	return atomicptr.Load(&k.last)
}
