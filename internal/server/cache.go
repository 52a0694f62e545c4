package server

import (
	"context"
	"time"

	"github.com/polylog-mq/polylog/internal/config"
	"github.com/polylog-mq/polylog/internal/store"
)

// cache sizes the store's cache of recent records by the free memory of the machine or
// container, so that a consumer that is a minute behind is served from memory, as from
// a page cache. Its size is a share of the memory that would be free without it, so it
// shrinks as other usage grows, long before memory runs out.
type cache struct {
	readFile func(string) ([]byte, error)
	most     config.Amount // memory.cache
	set      func(bytes int64)
	held     func() int64
}

// watch adjusts the size until ctx is done, more often while the cache is large.
func (c *cache) watch(ctx context.Context) {
	t := time.NewTimer(0)
	defer t.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-t.C:
		}
		wait := cacheLooks
		if c.adjust(wait) <= cacheLarge {
			wait = memoryLooks
		}
		t.Reset(wait)
	}
}

// adjust sets the cache's limit until the next call, and returns its current size.
// Growth is limited to cacheGrowth: on a virtual machine the first use of memory costs
// up to a second of processor time per GB, which would slow a server under full write
// load.
func (c *cache) adjust(next time.Duration) int64 {
	held := c.held()
	free, ok := freeMemory(c.readFile)
	if !ok {
		return held // the store's own default stays
	}
	all := uint64(free + held)
	most, err := c.most.Of(all)
	if err != nil {
		return held // it was checked when the settings were read
	}
	grown := held + int64(cacheGrowth*next.Seconds())
	c.set(min(int64(min(most, all/4*3)), grown))
	return held
}

// cacheOf is the cache of a store.
func cacheOf(s *store.Store, most config.Amount, readFile func(string) ([]byte, error)) *cache {
	return &cache{readFile: readFile, most: most, set: s.SetCache, held: s.Cached}
}
