package shard

import (
	"iter"
	"slices"
	"sort"
	"sync"

	"github.com/polylog-mq/polylog/internal/record"
)

// IsLog reports whether the topic is a plain topic or a stream, and not a declared queue.
func (t *Topic) IsLog() bool { return t.Definition == nil || t.Definition.IsStream() }

// logIndex lists each tenant's plain topics and streams by id, so that they can be counted
// and paged through at a cost that does not depend on their number.
type logIndex struct {
	mu      sync.RWMutex
	tenants map[string]*idSet // by TenantKey; none is empty
}

func (x *logIndex) add(t *Topic) {
	if !t.IsLog() {
		return
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	key := TenantKey(t.Tenant)
	if x.tenants[key] == nil {
		x.tenants[key] = &idSet{}
	}
	x.tenants[key].add(t.ID)
}

func (x *logIndex) remove(t *Topic) {
	if !t.IsLog() {
		return
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	key := TenantKey(t.Tenant)
	if set := x.tenants[key]; set != nil {
		set.remove(t.ID)
		if set.n == 0 {
			delete(x.tenants, key)
		}
	}
}

// CountLogs returns how many plain topics and streams a tenant has, in constant time.
func (v *Topics) CountLogs(tenant string) int {
	v.logs.mu.RLock()
	defer v.logs.mu.RUnlock()
	if set := v.logs.tenants[TenantKey(tenant)]; set != nil {
		return set.n
	}
	return 0
}

// NthLog returns the id of the nth of a tenant's plain topics and streams, counted by id from 0.
// It returns 0 if there are not that many.
func (v *Topics) NthLog(tenant string, n int) record.TopicID {
	v.logs.mu.RLock()
	defer v.logs.mu.RUnlock()
	if set := v.logs.tenants[TenantKey(tenant)]; set != nil {
		for _, ids := range set.chunks {
			if n < len(ids) {
				return ids[n]
			}
			n -= len(ids)
		}
	}
	return 0
}

// LogsFrom iterates over a tenant's plain topics and streams in order of id, starting at the
// given id. It is not a snapshot, but a topic that exists during the whole iteration is yielded
// exactly once.
func (v *Topics) LogsFrom(tenant string, from record.TopicID) iter.Seq[*Topic] {
	return func(yield func(*Topic) bool) {
		var ids []record.TopicID
		for next := from; ; next = ids[len(ids)-1] + 1 {
			v.logs.mu.RLock()
			ids = append(ids[:0], v.logs.tenants[TenantKey(tenant)].from(next)...)
			v.logs.mu.RUnlock()
			if len(ids) == 0 {
				return
			}
			for _, id := range ids {
				if t := v.ByID(id); t != nil && !yield(t) {
					return
				}
			}
		}
	}
}

// idSet is a sorted set in chunks of at most idsPerChunk, none of them empty.
type idSet struct {
	chunks [][]record.TopicID
	n      int
}

// find returns the chunk that holds id or the next higher id (the last chunk if there is
// neither), and the position of id in that chunk. The set must not be empty.
func (s *idSet) find(id record.TopicID) (chunk, i int, found bool) {
	chunk = sort.Search(len(s.chunks)-1, func(c int) bool { return s.chunks[c][len(s.chunks[c])-1] >= id })
	i, found = slices.BinarySearch(s.chunks[chunk], id)
	return chunk, i, found
}

// from returns the ids >= id, but only up to the end of the first chunk that has any. A nil set
// has no ids.
func (s *idSet) from(id record.TopicID) []record.TopicID {
	if s == nil {
		return nil
	}
	c, i, _ := s.find(id)
	return s.chunks[c][i:]
}

func (s *idSet) add(id record.TopicID) {
	if s.n == 0 {
		s.chunks, s.n = [][]record.TopicID{{id}}, 1
		return
	}
	c, i, found := s.find(id)
	if found {
		return
	}
	s.n++
	ids := slices.Insert(s.chunks[c], i, id)
	s.chunks[c] = ids
	if len(ids) > idsPerChunk {
		s.chunks = slices.Replace(s.chunks, c, c+1, ids[:len(ids)/2], slices.Clone(ids[len(ids)/2:]))
	}
}

func (s *idSet) remove(id record.TopicID) {
	c, i, found := s.find(id)
	if !found {
		return
	}
	s.n--
	s.chunks[c] = slices.Delete(s.chunks[c], i, i+1)
	if len(s.chunks[c]) == 0 {
		s.chunks = slices.Delete(s.chunks, c, c+1)
	}
}
