package store

// Space is a map from keys to values within a State. Keys and values may be empty, and are
// copied when they are stored.
//
// Its methods return no errors. If the local store fails, a key appears to be missing and
// State.Err is set, so that nothing computed from the wrong answer can be committed.
type Space struct {
	table
	state  *State
	prefix []byte // what precedes a key in the changelog
	time   int64  // of a bucket

	// found is the slot of the last Get, which a Put of the same key usually follows. It may be out of date.
	found int

	dirty []ref
	// oldest is a changelog offset at or before the first record that the Space still needs.
	oldest int64
	// cold is set while the Copy may have keys that were never loaded. All other keys that are
	// only in the Copy match evicted.
	cold    bool
	evicted filter
	order   *order // the keys that a scan has yet to visit

	counted int  // the bytes that state.bytes includes for this Space
	touched bool // the Space is in state.touched
	expired bool
}

// spaceOverhead is about the size of a Space and its entries in lists, in bytes.
const spaceOverhead = 320

// Get returns a key's value. The caller must not change the value, which is valid until the key
// is next put or deleted.
func (s *Space) Get(key []byte) (value []byte, found bool) {
	hash := s.hash(key)
	slot, e := s.find(key, hash)
	s.found = slot
	if e == nil {
		if !s.mayBeInCopy(key) {
			return nil, false
		}
		e = s.load(key, hash)
		if e == nil {
			return nil, false
		}
	}
	e[0] |= flagUsed
	return e.logged(), !e.has(flagDeleted)
}

// Put sets a key's value, in place if it fits.
func (s *Space) Put(key, value []byte) {
	slot, e, hash := s.found, s.entryIn(s.found, key), uint64(0) // only a new entry needs the hash
	if e == nil {
		hash = s.hash(key)
		slot, e = s.find(key, hash)
	}
	if s.order != nil && (e == nil || e.has(flagDeleted)) {
		s.order.add(key)
	}
	s.write(slot, e, key, value, hash)[0] &^= flagDeleted
}

// Delete removes a key, if it exists.
func (s *Space) Delete(key []byte) {
	hash := s.hash(key)
	switch slot, e := s.find(key, hash); {
	case e == nil && !s.mayBeInCopy(key), e != nil && e.has(flagDeleted):
	case s.state.copy == nil:
		s.touch()
		s.remove(slot, e)
	default:
		s.write(slot, e, key, nil, hash)[0] |= flagDeleted
	}
}

// write stores a value in the entry that find returned, and notes the change for the next commit.
func (s *Space) write(slot int, e entry, key, value []byte, hash uint64) entry {
	s.touch()
	before := 0
	if e == nil || s.state.copy != nil && !e.has(flagDirty) {
		s.state.grown(len(key) + len(value))
	} else if more := len(value) - e.valueLen(); more > 0 {
		s.state.grown(more)
	}
	if e == nil {
		slot, e = s.insert(key, value, hash)
	} else {
		before = e.valueLen()
		e = s.overwrite(slot, e, value)
	}
	switch {
	case s.state.copy == nil:
	case e.has(flagDirty):
		s.dirty[e.stamp()] = s.refAt(slot)
		s.state.changedBytes += len(value) - before
	default:
		s.markDirty(s.refAt(slot), e)
	}
	return e
}

func (s *Space) markDirty(r ref, e entry) {
	if len(s.dirty) == 0 {
		s.state.changed = append(s.state.changed, s)
	}
	e[0] |= flagDirty
	e.setStamp(uint64(len(s.dirty)))
	s.dirty = append(s.dirty, r)
	s.state.changedBytes += len(s.prefix) + e.keyLen() + e.valueLen()
}

// touch makes the next Maintain look at the Space's size.
func (s *Space) touch() {
	if !s.touched {
		s.touched = true
		s.state.touched = append(s.state.touched, s)
	}
}

// complete reports whether all keys are in memory.
func (s *Space) complete() bool { return !s.cold && s.evicted.empty() }

func (s *Space) mayBeInCopy(key []byte) bool {
	return s.cold || !s.evicted.empty() && s.evicted.matches(filterHash(key))
}

// load reads a key that is not in memory from the Copy, and returns its entry or nil.
func (s *Space) load(key []byte, hash uint64) entry {
	st := s.state
	if st.err != nil {
		return nil
	}
	st.key = append(append(st.key[:0], s.prefix...), key...)
	value, found, err := st.copy.Get(st.key)
	st.fail(err)
	if !found {
		return nil
	}
	return s.adopt(key, value, hash)
}

// adopt adds an entry that was read from the Copy.
func (s *Space) adopt(key, value []byte, hash uint64) entry {
	s.touch()
	s.state.fruitless = 0
	if s.order != nil {
		s.order.add(key)
	}
	_, e := s.insert(key, value, hash)
	return e
}

// keep moves an entry out of a chunk that is being recycled.
func (s *Space) keep(slot int, e entry, _ uint64) {
	n := e.valueLen()
	e = s.move(slot, e, e.value(), min(e.room(), n+n/4+2))
	if e.has(flagDirty) {
		s.dirty[e.stamp()] = s.refAt(slot)
	}
}

// recount brings the State's size up to date with that of the Space.
func (s *Space) recount() {
	size := 0
	if !s.expired {
		size = spaceOverhead + s.bytes() + s.evicted.bytes + 8*cap(s.dirty) + s.order.bytes()
	}
	s.state.bytes += size - s.counted
	s.counted = size
}
