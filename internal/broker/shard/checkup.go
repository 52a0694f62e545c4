package shard

import (
	"math"
	"sync/atomic"
	"time"

	"github.com/polylog-mq/polylog/internal/clock"
)

// checkup caches the node's health, which is too costly to compute for every append.
type checkup struct {
	clock clock.Clock
	ask   func() Health
	asked atomic.Int64 // clock.Mono
	last  atomic.Pointer[Health]
}

func newCheckup(c clock.Clock, ask func() Health) *checkup {
	h := ask()
	k := &checkup{clock: c, ask: ask}
	k.asked.Store(math.MinInt64 / 2)
	k.last.Store(&h)
	return k
}

// get returns the node's health as it was at most healthAge ago. Any
// goroutine.
func (k *checkup) get() *Health {
	now, asked := int64(k.clock.Mono()), k.asked.Load()
	if time.Duration(now-asked) >= healthAge && k.asked.CompareAndSwap(asked, now) {
		h := k.ask()
		k.last.Store(&h)
	}
	return k.last.Load()
}
