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
	recent, old map[*subject.Content]*schema.Compiled
	recentBytes int
}

func (c *cache) get(key *subject.Content) *schema.Compiled {
	c.mu.Lock()
	compiled, isRecent := c.recent[key]
	if !isRecent {
		compiled = c.old[key]
	}
	c.mu.Unlock()
	if !isRecent && compiled != nil {
		c.put(key, compiled)
	}
	return compiled
}

func (c *cache) put(key *subject.Content, compiled *schema.Compiled) {
	c.mu.Lock()
	defer c.mu.Unlock()
	bytes := max(compiled.Memory(), minCachedBytes)
	if c.recent == nil || c.recentBytes+bytes > maxCachedBytes {
		c.old, c.recent, c.recentBytes = c.recent, map[*subject.Content]*schema.Compiled{}, 0
	}
	c.recent[key] = compiled
	c.recentBytes += bytes
}
