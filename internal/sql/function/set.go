package function

import (
	"bytes"
	"hash/maphash"
	"slices"

	"github.com/polylog-mq/polylog/internal/sql/types"
)

// valueSet numbers distinct values in the order of their arrival. Its memory is reused after reset.
type valueSet struct {
	t     *types.Type
	seed  maphash.Seed // affects no result
	keys  []byte       // the canonical encodings, one after another
	ends  []int32      // value i is keys[ends[i]:ends[i+1]]
	slots []int32      // a hash table of i + 1, at most half full
}

func (s *valueSet) reset(t *types.Type) {
	if s.t == nil {
		s.seed = maphash.MakeSeed()
	}
	s.t, s.keys, s.ends = t, s.keys[:0], append(s.ends[:0], 0)
	s.resize(16)
}

func (s *valueSet) resize(slots int) {
	s.slots = slices.Grow(s.slots[:0], slots)[:slots]
	clear(s.slots)
	for i := 1; i < len(s.ends); i++ {
		*s.slot(s.keys[s.ends[i-1]:s.ends[i]]) = int32(i)
	}
}

// slot returns the slot that holds a key, or the free slot where it belongs.
func (s *valueSet) slot(key []byte) *int32 {
	for h := maphash.Bytes(s.seed, key); ; h++ {
		slot := &s.slots[h&uint64(len(s.slots)-1)]
		if *slot == 0 || bytes.Equal(key, s.keys[s.ends[*slot-1]:s.ends[*slot]]) {
			return slot
		}
	}
}

func (s *valueSet) contains(v types.Value) bool {
	end := len(s.keys)
	extended := Canonical(s.keys, s.t, v)
	s.keys = extended[:end]
	return *s.slot(extended[end:]) != 0
}

// add returns the value's number, from 0, and whether the value is new.
func (s *valueSet) add(v types.Value) (number int, added bool) {
	end := len(s.keys)
	s.keys = Canonical(s.keys, s.t, v)
	slot := s.slot(s.keys[end:])
	if *slot != 0 {
		s.keys = s.keys[:end]
		return int(*slot - 1), false
	}
	*slot = int32(len(s.ends))
	s.ends = append(s.ends, int32(len(s.keys)))
	if 2*len(s.ends) > len(s.slots) {
		s.resize(2 * len(s.slots))
	}
	return len(s.ends) - 2, true
}

// mapBuilder builds a MAP in which the last value of a key takes the place of the first.
type mapBuilder struct {
	keys    valueSet
	entries [][2]types.Value
}

func (m *mapBuilder) reset(key *types.Type) {
	m.keys.reset(key)
	m.entries = m.entries[:0]
}

// put keeps the bytes of both values until the call of value.
func (m *mapBuilder) put(key, value types.Value) {
	if i, added := m.keys.add(key); added {
		m.entries = append(m.entries, [2]types.Value{key, value})
	} else {
		m.entries[i][1] = value
	}
}

func (m *mapBuilder) putAll(v types.Value) {
	for key, value := range v.Entries() {
		m.put(key, value)
	}
}

func (m *mapBuilder) value(c *Context) (types.Value, error) {
	out := c.Arena.Begin()
	for _, e := range m.entries {
		if len(out)+len(e[0].Bytes)+len(e[1].Bytes) > types.MaxValueBytes {
			return fail(ErrTooLarge)
		}
		out = types.AppendValue(types.AppendValue(out, e[0]), e[1])
	}
	return c.keep(out)
}
