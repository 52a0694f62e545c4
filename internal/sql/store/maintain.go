package store

import (
	"fmt"
	"slices"
)

// Maintain does a bounded amount of upkeep: it accounts for memory, reclaims space, evicts and
// loads. It reports whether more is to do, and returns Err.
//
// Call it after each batch of rows, and again while it reports more. Call it about once a second
// on an idle State too, because other States may need its memory.
func (s *State) Maintain() (more bool, err error) {
	if s.err != nil {
		return false, s.err
	}
	if s.copy != nil {
		more = s.followCopy()
	}
	if s.loadFrom != nil {
		s.loadPage()
	}
	if s.expiredSpaces > len(s.all)/2 {
		s.all = slices.DeleteFunc(s.all, func(space *Space) bool { return space.expired })
		s.expiredSpaces, s.hand, s.handChunks = 0, 0, 0
	}
	more = s.reclaim() || more
	s.report()
	if s.copy != nil {
		more = s.evict() || more
	}
	return s.err == nil && (more || s.loadFrom != nil), s.err
}

// Full reports that the State takes more memory than it may, and holds changes that it cannot
// evict yet. Its task should take no more input until it has committed, flushed the Copy and
// called Maintain.
func (s *State) Full() bool {
	return s.copy != nil && s.overShare() && s.fruitless > 0 && (s.Changed() || len(s.commits) > 0)
}

func (s *State) overShare() bool { return s.memory.short() && int64(s.bytes) > s.memory.share() }

// reclaim frees the space of dead entries, and counts the Spaces that were touched.
func (s *State) reclaim() (more bool) {
	work, waiting := 0, s.touched[:0]
	for _, space := range s.touched {
		for work < maintainBytes && space.wasteful() {
			work += space.recycle(space.keep)
		}
		if space.order != nil && space.order.stale(&space.table) {
			space.order = nil
		}
		if space.count > maxEntries || len(space.chunks) > maxChunks {
			s.fail(fmt.Errorf("%w: one task holds too many keys in memory; give the query more partitions", ErrMemory))
		}
		space.recount()
		space.touched = space.wasteful()
		if space.touched {
			waiting = append(waiting, space)
		}
	}
	clear(s.touched[len(waiting):])
	s.touched = waiting
	return len(waiting) > 0
}

// evict passes over the chunks of all Spaces in turn, like the hand of a clock, while the State
// has more than its share. An entry that was read since the last pass survives one more. After
// two passes without an eviction it rests until the Copy advances or an entry is loaded.
func (s *State) evict() (more bool) {
	for work := 0; s.overShare() && len(s.all) > 0 && s.fruitless <= 2*s.bytes; {
		if work >= maintainBytes {
			return true
		}
		space, passed := s.all[s.hand], spaceOverhead
		s.handChunks = min(s.handChunks, len(space.chunks))
		if s.handChunks == 0 {
			s.hand = (s.hand + 1) % len(s.all)
			s.handChunks = len(s.all[s.hand].chunks)
			s.fruitless += passed
		} else {
			before := space.count
			passed = space.recycle(space.evictOrKeep)
			s.handChunks--
			s.fruitless += passed
			if space.count < before {
				s.fruitless = 0
			}
			space.recount()
			s.report()
		}
		work += passed
	}
	return false
}

func (s *Space) evictOrKeep(slot int, e entry, hash uint64) {
	if e.has(flagDirty|flagDeleted|flagUsed) || e.stamp() > s.state.stored {
		e[0] &^= flagUsed
		s.keep(slot, e, hash)
		return
	}
	s.noteEvicted(e.key())
	s.remove(slot, e)
}

func (s *Space) noteEvicted(key []byte) {
	before := s.evicted.bytes
	s.evicted.add(filterHash(key), s.count, int(s.state.memory.share()/2)-s.state.filterBytes)
	s.state.filterBytes += s.evicted.bytes - before
}

// loadPage reads the next entries of the Copy into memory, or only into the filters if memory is
// short. After the last page, a key that is in neither does not exist.
func (s *State) loadPage() {
	var p page
	s.fail(p.read(s.copy, s.loadFrom, []byte{kindExpiry}, maxPage))
	if s.err != nil {
		return
	}
	short := s.overShare()
	for i := range p.entries {
		logged, value := p.at(i)
		s.loadFrom = successor(s.loadFrom, logged)
		space, key := s.spaceOf(logged)
		if space == nil || !space.cold {
			continue
		}
		hash := space.hash(key)
		switch _, e := space.find(key, hash); {
		case e != nil:
		case short:
			space.touch()
			space.noteEvicted(key)
		default:
			space.adopt(key, value, hash)
		}
	}
	if p.last {
		s.loadFrom = nil
		for _, space := range s.all {
			space.cold = false
		}
	}
}
