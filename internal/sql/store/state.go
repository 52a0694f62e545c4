package store

import (
	"fmt"
	"hash/maphash"
)

// State is the working copy of one task's state. It is not safe for concurrent use.
type State struct {
	memory *Memory
	copy   *Copy // nil if there is no changelog
	seed   maphash.Seed
	err    error
	grown  func(bytes int) // see OnGrowth

	spaces  [Spaces]*Space
	buckets [Spaces]*Buckets
	// all holds every Space and bucket in the order of creation, expiredSpaces expired ones among them.
	all           []*Space
	expiredSpaces int

	// What the next commit will log.
	changed       []*Space
	changedBytes  int
	expiryChanged bool

	commits  []commit // those that the Copy has not passed, oldest first
	last     uint64   // the number of the last commit
	stored   uint64   // the number of the last commit that the Copy has passed
	end      int64    // the changelog's end offset after the last durable commit
	touched  []*Space // those whose size may have changed since Maintain
	bytes    int
	reported int // the bytes that memory includes for this State

	loadFrom []byte // the changelog key at which loading continues; nil once all is loaded
	// Eviction is at the Space all[hand], where it has handChunks chunks left to recycle. It has
	// passed fruitless bytes since it last evicted an entry.
	hand, handChunks, fruitless int
	filterBytes                 int // of all Spaces; about half of the State's share at most

	key, scanKey []byte     // buffers
	scanCursor   copyCursor // of the running scan, so that a scan allocates nothing
}

// New returns an empty State that has no changelog and lives only in memory. Maintain fails once
// it outgrows its part of the memory.
func New(memory *Memory) *State {
	return &State{memory: memory, seed: maphash.MakeSeed(), grown: func(int) {}}
}

// OnGrowth sets a function that is told whenever Put or Delete adds bytes to the memory or to the
// next commit. If it panics, the State must be closed.
func (s *State) OnGrowth(grown func(bytes int)) { s.grown = grown }

// Open returns the State that a Copy holds, which must have flushed the whole changelog. It reads
// one key of each bucket; the rest is loaded on demand and by Maintain. The caller keeps feeding
// the Copy, and closes it after the State. Errors wrap ErrLost.
func Open(memory *Memory, c *Copy) (*State, error) {
	s := New(memory)
	s.copy, s.end = c, c.Flushed()
	var p page
	for from := []byte{}; ; {
		if err := p.read(c, from, nil, 1); err != nil {
			return nil, err
		}
		if len(p.entries) == 0 {
			break
		}
		key, value := p.at(0)
		var space *Space
		switch kind, number, time, _ := splitKey(key); {
		case kind == kindSpace:
			space = s.Space(number)
		case kind == kindBucket:
			space = s.Buckets(number).create(time)
		case kind == kindExpiry && len(value) == timeBytes:
			s.Buckets(number).expiry, from = ReadTime(value), PrefixEnd(key)
			continue
		default:
			return nil, fmt.Errorf("%w: the copy of a task's state has a malformed key", ErrLost)
		}
		space.cold, space.oldest = true, 0
		from, s.loadFrom = PrefixEnd(space.prefix), []byte{}
	}
	memory.states.Add(1)
	return s, nil
}

// Close releases the State's memory. Changes that were not committed are lost.
func (s *State) Close() {
	if s.memory == nil {
		return
	}
	s.bytes = 0
	s.report()
	if s.copy != nil {
		s.memory.states.Add(-1)
	}
	*s = State{}
}

// Space returns the key space with a number below Spaces. Sets share these numbers.
func (s *State) Space(number int) *Space {
	if s.spaces[number] == nil {
		s.spaces[number] = s.newSpace([]byte{byte(kindSpace + number)})
	}
	return s.spaces[number]
}

// Sets returns the key space with a number below Spaces, which must not be used as a Space too.
func (s *State) Sets(number int) *Sets { return &Sets{space: s.Space(number)} }

// Buckets returns the key space with a number below Spaces. It is not the Space of that number.
func (s *State) Buckets(number int) *Buckets {
	if s.buckets[number] == nil {
		s.buckets[number] = &Buckets{state: s, number: number, expiry: noExpiry}
	}
	return s.buckets[number]
}

func (s *State) newSpace(prefix []byte) *Space {
	space := &Space{table: newTable(s.seed), state: s, prefix: prefix, oldest: s.end}
	s.all = append(s.all, space)
	space.touch()
	return space
}

// Err returns the first error of the State, which wraps ErrLost or ErrMemory. After an error,
// results that were computed since the last check must be discarded, and the State closed.
func (s *State) Err() error { return s.err }

func (s *State) fail(err error) {
	if s.err == nil {
		s.err = err
	}
}

// Bytes returns the memory that the State took when Maintain last ran.
func (s *State) Bytes() int { return s.reported }

// report brings the node's total up to date.
func (s *State) report() {
	change := int64(s.bytes - s.reported)
	s.reported = s.bytes
	switch {
	case change == 0:
	case s.copy == nil:
		s.fail(s.memory.Pin(change))
	default:
		s.memory.used.Add(change)
	}
}
