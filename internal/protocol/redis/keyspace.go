package redis

import (
	"iter"
	"slices"
	"sync"

	"github.com/polylog-mq/polylog/internal/lib/immutable"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/item"
)

// This file lists and counts keys. A client sees only the keys that it is allowed to describe.

// keyOf is a key that exists.
type keyOf struct {
	name  string
	holds kind
	// place is the key's position in SCAN order: streams by topic ID, then strings by a hash of
	// their names. It never changes while the key exists.
	place uint64
}

// values is the bit that is set in the positions of string keys.
const values = 1 << item.HashBits

// keysFrom iterates over the keys in SCAN order, starting at the given position. Finding each
// key takes at most logarithmic time.
func (s *session) keysFrom(from uint64) iter.Seq[keyOf] {
	return func(yield func(keyOf) bool) {
		for t := range s.server.opts.Broker.Metadata.LogsFrom(s.tenant, record.TopicID(min(from, values))) {
			if s.value([]byte(t.Name)) == nil && !yield(keyOf{t.Name, isStream, uint64(t.ID)}) {
				return
			}
		}
		for p := range s.server.opts.Broker.Items.ItemsFrom(s.tenant, itemTable, max(from, values)-values) {
			if !yield(keyOf{p.Name, isString, values | p.Hash}) {
				return
			}
		}
	}
}

// randomKey starts at a random position and returns the first key that the client may describe.
// It returns false if there is no such key.
func (s *session) randomKey() (string, bool) {
	b := s.server.opts.Broker
	streams := b.Metadata.CountLogs(s.tenant)
	random := immutable.HashNumber(uint64(s.server.opts.Clock.Now().UnixNano()))
	start := values | random%values
	if n := int(random % uint64(max(streams+b.Items.CountItems(s.tenant, itemTable), 1))); n < streams {
		start = uint64(b.Metadata.NthLog(s.tenant, n))
	}
	for _, from := range [...]uint64{start, 0} {
		for k := range s.keysFrom(from) {
			if from < start && k.place >= start {
				break
			}
			if s.mayDescribe(k.name) {
				return k.name, true
			}
		}
	}
	return "", false
}

func (s *session) mayDescribe(name string) bool {
	return s.authorize(access.Describe, access.Topic, name) == nil
}

// keys returns the keys that the client may describe, in SCAN order.
func (s *session) keys() []keyOf {
	return slices.DeleteFunc(slices.Collect(s.keysFrom(0)), func(k keyOf) bool { return !s.mayDescribe(k.name) })
}

// countKeys returns how many keys the client may describe.
func (s *session) countKeys() int {
	b := s.server.opts.Broker
	if s.server.opts.Access.DescribesAll(s.principal, s.tenant) {
		return b.Metadata.CountLogs(s.tenant) + b.Items.CountItems(s.tenant, itemTable)
	}
	n := s.server.streamCounts.get(countKey{s.principal, s.tenant, b.Metadata.AccessVersion()}, func() (n int) {
		for t := range b.Metadata.LogsFrom(s.tenant, 0) {
			if s.mayDescribe(t.Name) {
				n++
			}
		}
		return n
	})
	b.Items.Items(s.tenant, itemTable, func(name string, _ *item.Item) bool {
		if s.mayDescribe(name) {
			n++
		}
		return true
	})
	return n
}

// streamCounts caches how many streams the clients with restricted rights may describe, until
// a topic or a right changes.
type streamCounts struct {
	mu     sync.Mutex
	counts map[countKey]int
}

type countKey struct {
	who     access.Principal
	tenant  string
	version uint64 // the broker's AccessVersion
}

func (c *streamCounts) get(k countKey, count func() int) int {
	c.mu.Lock()
	n, ok := c.counts[k]
	c.mu.Unlock()
	if ok {
		return n
	}
	n = count()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.counts == nil || len(c.counts) == maxCachedCounts {
		c.counts = map[countKey]int{}
	}
	c.counts[k] = n
	return n
}
