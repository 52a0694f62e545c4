// Package tombstone remembers, in bounded memory, the versions at which keys were removed. With it a reader can
// tell that a key which is absent at two moments has existed in between.
package tombstone

import "hash/maphash"

// generation is the least number of distinct keys that a Set remembers. It holds at most twice as many.
const generation = 4096

var seed = maphash.MakeSeed()

// Set holds the most recently removed keys. The zero value is empty. Reads may be concurrent, but not with a write.
type Set[K comparable] struct {
	young, old map[uint64]uint64 // versions by the hashes of their keys
	forgotten  uint64            // no removal that the maps lack has a higher version
}

// Add records that a key was removed with the given version.
func (s *Set[K]) Add(key K, version uint64) {
	if len(s.young) == generation {
		for _, v := range s.old {
			s.Forget(v)
		}
		clear(s.old)
		s.young, s.old = s.old, s.young
	}
	if s.young == nil {
		s.young = map[uint64]uint64{}
	}
	hash := maphash.Comparable(seed, key)
	s.young[hash] = max(s.young[hash], version)
}

// Forget records that unknown keys may have been removed with any version up to the given one.
func (s *Set[K]) Forget(version uint64) { s.forgotten = max(s.forgotten, version) }

// Latest returns an upper bound of the versions with which a key was removed. Other keys raise it only once their
// removals are forgotten.
func (s *Set[K]) Latest(key K) uint64 {
	hash := maphash.Comparable(seed, key)
	return max(s.young[hash], s.old[hash], s.forgotten)
}
