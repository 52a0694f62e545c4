package server

import (
	"context"
	"time"

	"github.com/polylog-mq/polylog/internal/server/config"
	"github.com/polylog-mq/polylog/internal/store"
)

// cache limits the store's cache of recent records by the free memory of the machine or
// container. The limit is a share of the memory that would be free without the cache, so
// it falls as other usage grows, long before memory runs out.
type cache struct {
	readFile func(string) ([]byte, error)
	most     config.Amount // memory.cache
	set      func(bytes int64)
	held     func() int64
}

// watch adjusts the limit until ctx is done.
func (c *cache) watch(ctx context.Context) {
	t := time.NewTimer(0)
	defer t.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-t.C:
			t.Reset(c.adjust())
		}
	}
}

// adjust sets the limit and returns the delay until the next adjustment. Unless the cache is
// small, the delay is kept shorter than the time that another process would need to allocate
// half of the free memory.
func (c *cache) adjust() (next time.Duration) {
	held, groups := c.held(), cgroups(c.readFile)
	free, ok := freeMemory(c.readFile, groups)
	if !ok {
		if size, _ := c.most.Of(0); size > 0 { // a share of an unknown amount leaves the store's own default
			c.set(int64(size))
		}
		return memoryLooks
	}
	all := uint64(free + held)
	most, err := c.most.Of(all)
	if err != nil {
		return memoryLooks // it was checked when the settings were read
	}
	most = min(most, all/4*3)
	if memoryPressure(c.readFile, groups) >= highPressure {
		most /= pressedShare
	}
	c.set(int64(most))
	if held <= cacheLarge {
		return memoryLooks
	}
	return min(max(time.Duration(float64(free)/2/fastestAllocation*float64(time.Second)), cacheLooks), memoryLooks)
}

// tailBytes returns the part of the cache that is kept however little memory is free. Only a size makes it
// smaller than the default, since a share has no value before the free memory is known.
func tailBytes(most config.Amount) int64 {
	const least = 8 << 20
	size, err := most.Of(0)
	if err != nil || size == 0 {
		return store.DefaultTailBytes
	}
	return int64(min(max(size, least), store.DefaultTailBytes))
}

// cacheOf returns the limiter for a store's cache.
func cacheOf(s *store.Store, most config.Amount, readFile func(string) ([]byte, error)) *cache {
	return &cache{readFile: readFile, most: most, set: s.SetCache, held: s.Cached}
}
