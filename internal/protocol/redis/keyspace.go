package redis

import (
	"iter"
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
	// place is the key's position in SCAN order: streams by topic ID, then values by a hash of
	// their names. It never changes while the key exists.
	place uint64
}

// values is the bit that is set in the positions of strings and sorted sets.
const values = 1 << item.HashBits

// keysFrom iterates over the keys in SCAN order, starting at the given position. Finding each
// key takes amortized logarithmic time. The caller must stop at an error.
func (s *session) keysFrom(from uint64) iter.Seq2[keyOf, error] {
	return func(yield func(keyOf, error) bool) {
		for t := range s.server.opts.Broker.Metadata.LogsFrom(s.tenant, record.TopicID(min(from, values))) {
			if hiding, err := s.value([]byte(t.Name)); hiding == nil && !yield(keyOf{t.Name, isStream, uint64(t.ID)}, err) {
				return
			}
		}
		for p, err := range s.server.opts.Broker.Items.ItemsFrom(s.tenant, itemTable, max(from, values)-values) {
			if !yield(keyOf{p.Name, kindOfValue(p.IsSet), values | p.Hash}, err) {
				return
			}
		}
	}
}

// randomKey starts at a random position and returns the first key that the client may describe.
// It returns false if there is no such key.
func (s *session) randomKey() (string, bool, error) {
	b := s.server.opts.Broker
	strings, err := b.Items.CountItems(s.tenant, itemTable)
	if err != nil {
		return "", false, err
	}
	streams := b.Metadata.CountLogs(s.tenant)
	random := immutable.HashNumber(uint64(s.server.opts.Clock.Now().UnixNano()))
	start := values | random%values
	if n := int(random % uint64(max(streams+strings, 1))); n < streams {
		start = uint64(b.Metadata.NthLog(s.tenant, n))
	}
	for _, from := range [...]uint64{start, 0} {
		for k, err := range s.keysFrom(from) {
			if err != nil {
				return "", false, err
			}
			if from < start && k.place >= start {
				break
			}
			if s.mayDescribe(k.name) {
				return k.name, true, nil
			}
		}
	}
	return "", false, nil
}

func (s *session) mayDescribe(name string) bool {
	return s.authorize(access.Describe, access.Topic, name) == nil
}

// keys returns the keys that the client may describe, in SCAN order.
func (s *session) keys() (all []keyOf, _ error) {
	for k, err := range s.keysFrom(0) {
		if err != nil {
			return nil, err
		}
		if s.mayDescribe(k.name) {
			all = append(all, k)
		}
	}
	return all, nil
}

// countKeys returns how many keys the client may describe.
func (s *session) countKeys() (int, error) {
	b := s.server.opts.Broker
	if s.server.opts.Access.DescribesAll(s.principal, s.tenant) {
		n, err := b.Items.CountItems(s.tenant, itemTable)
		return n + b.Metadata.CountLogs(s.tenant), err
	}
	n := s.server.streamCounts.get(countKey{s.principal, s.tenant, b.Metadata.AccessVersion()}, func() (n int) {
		for t := range b.Metadata.LogsFrom(s.tenant, 0) {
			if s.mayDescribe(t.Name) {
				n++
			}
		}
		return n
	})
	for p, err := range b.Items.ItemsFrom(s.tenant, itemTable, 0) {
		if err != nil {
			return 0, err
		}
		if s.mayDescribe(p.Name) {
			n++
		}
	}
	return n, nil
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
