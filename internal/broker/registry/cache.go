package registry

import (
	"sync"

	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/state/subject"
)

// cache holds compiled schemas in two generations. When the recent one is full, it replaces the
// old one. A schema that is used in the old generation moves to the recent one.
//
// The key is the Content's address, so an entry cannot be mistaken for another schema that gets
// the same id after an import or in a recreated tenant.
type cache struct {
	mu          sync.Mutex
	recent, old map[*subject.Content]cached
	recentBytes int
}

type cached struct {
	compiled *schema.Compiled
	// bytes is the size of the texts that were compiled, references included.
	bytes int
}

func (c *cache) get(key *subject.Content) *schema.Compiled {
	c.mu.Lock()
	entry, isRecent := c.recent[key]
	if !isRecent {
		entry = c.old[key]
	}
	c.mu.Unlock()
	if !isRecent && entry.compiled != nil {
		c.put(key, entry)
	}
	return entry.compiled
}

func (c *cache) put(key *subject.Content, entry cached) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.recent == nil || c.recentBytes >= maxCachedBytes {
		c.old, c.recent, c.recentBytes = c.recent, map[*subject.Content]cached{}, 0
	}
	c.recent[key] = entry
	c.recentBytes += max(entry.bytes, minCachedBytes)
}
