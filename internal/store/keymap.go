package store

import (
	"crypto/sha256"
	"encoding/binary"
	"math/bits"

	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
)

// keyMap maps a bounded number of keys to their last offsets. It stores 16 bytes of
// each key's SHA-256, so its size is fixed in advance and collisions are impractical to
// craft; among 10^9 keys the odds of one are below 10^-20.
type keyMap struct {
	slots []keySlot
	used  int
	max   int
}

// keySlot holds a key's digest and the key's last offset plus one. A slot with at == 0 is free.
type keySlot struct {
	hi, lo uint64
	at     int64
}

// slotBytes is the size of a keySlot.
const slotBytes = 24

// reset empties the map and sizes it for the given number of keys, using at most limit bytes.
func (m *keyMap) reset(keys, limit int64) {
	n := max(min(keys+keys/(freeSlots-1)+freeSlots, limit/slotBytes), 2)
	if int64(cap(m.slots)) < n {
		m.slots = make([]keySlot, n)
	} else {
		m.slots = m.slots[:n]
		clear(m.slots)
	}
	m.used, m.max = 0, int(keysIn(n*slotBytes))
}

// keysIn returns how many keys fit into the given number of bytes.
func keysIn(bytes int64) int64 {
	n := max(bytes/slotBytes, 2)
	return max(n-n/freeSlots-1, 1)
}

// digest returns the first 16 bytes of a key's SHA-256.
func digest(key []byte) (hi, lo uint64) {
	sum := sha256.Sum256(key)
	return binary.LittleEndian.Uint64(sum[:]), binary.LittleEndian.Uint64(sum[8:])
}

// slot returns the key's slot, or the free slot where it belongs.
func (m *keyMap) slot(hi, lo uint64) *keySlot {
	i, _ := bits.Mul64(hi, uint64(len(m.slots)))
	for {
		s := &m.slots[i]
		if s.at == 0 || s.hi == hi && s.lo == lo {
			return s
		}
		i++
		if i == uint64(len(m.slots)) {
			i = 0
		}
	}
}

// put records a key's latest offset. It reports false if the key is new and the map is
// full.
func (m *keyMap) put(key []byte, o record.Offset) bool {
	hi, lo := digest(key)
	s := m.slot(hi, lo)
	switch {
	case s.at == 0 && m.used == m.max:
		return false
	case s.at == 0:
		m.used++
		s.hi, s.lo = hi, lo
	case fault.On(fault.CompactDropsLatest):
		return true
	}
	s.at = int64(o) + 1
	return true
}

// superseded reports whether a key has a record above an offset.
func (m *keyMap) superseded(key []byte, o record.Offset) bool {
	at := m.slot(digest(key)).at
	if fault.On(fault.CompactDropsLatest) && at != 0 {
		return at != int64(o)+1
	}
	return at > int64(o)+1
}
