package store

import (
	"bytes"
	"encoding/binary"
	"hash/maphash"
	"iter"
)

// table is a hash table with linear probing. Its entries lie in a queue of chunks:
//
//	slot   hash (28 bits) | chunk number (20) | offset in the chunk (16); 0 is a free slot
//	entry  stamp and flags (8 bytes) | key length (4) | value length (4) | room for the value (4) | key | value
//
// New entries go to the end of the queue. Space is reclaimed by taking the first chunk off the
// queue and moving its live entries to the end. A chunk is never reused, so a slice of it stays
// valid until its entry is overwritten.
type table struct {
	seed  maphash.Seed // random against flooding; the order of slots is never observable
	slots []uint64
	count int

	chunks     [][]byte
	firstChunk uint64 // the number of chunks[0]
	filling    int    // the index of the chunk that takes small entries; negative if there is none
	allocated  int    // the capacity of all chunks
	written    int    // the bytes of all entries
	live       int    // the bytes of the entries that have a slot
}

const (
	offsetBits = 16
	chunkBits  = 20
	hashBits   = 28
	refBits    = offsetBits + chunkBits

	headerBytes = 20
)

// ref is the position of an entry: the low bits of its slot.
type ref uint64

const refMask = 1<<refBits - 1

// entry is the bytes of a chunk from the start of an entry on.
type entry []byte

// The flags of an entry.
const (
	flagDead    = 1 << iota // the entry has no slot any more
	flagDeleted             // the entry records that its key was deleted
	flagDirty               // the entry changed after the last commit
	flagUsed                // the entry was read since eviction last passed it
	flagBits    = iota
)

func (e entry) has(flag byte) bool { return e[0]&flag != 0 }

// stamp returns the number of the commit that last changed the entry, or, if it is dirty, its
// position in the list of dirty entries.
func (e entry) stamp() uint64 { return binary.LittleEndian.Uint64(e) >> flagBits }

func (e entry) setStamp(stamp uint64) {
	binary.LittleEndian.PutUint64(e, stamp<<flagBits|uint64(e[0])&(1<<flagBits-1))
}

func (e entry) keyLen() int   { return int(binary.LittleEndian.Uint32(e[8:])) }
func (e entry) valueLen() int { return int(binary.LittleEndian.Uint32(e[12:])) }
func (e entry) room() int     { return int(binary.LittleEndian.Uint32(e[16:])) }
func (e entry) size() int     { return headerBytes + e.keyLen() + e.room() }

func (e entry) key() []byte {
	end := headerBytes + e.keyLen()
	return e[headerBytes:end:end]
}

func (e entry) value() []byte {
	start := headerBytes + e.keyLen()
	end := start + e.valueLen()
	return e[start:end:end]
}

// logged returns the value as a changelog has it: nil if the key was deleted.
func (e entry) logged() []byte {
	if e.has(flagDeleted) {
		return nil
	}
	return e.value()
}

func newTable(seed maphash.Seed) table {
	return table{seed: seed, slots: make([]uint64, minSlots), filling: -1}
}

func (t *table) bytes() int { return t.allocated + 8*len(t.slots) }

func (t *table) hash(key []byte) uint64 { return maphash.Bytes(t.seed, key) }

func (t *table) entry(r ref) entry {
	return t.chunks[(uint64(r)>>offsetBits-t.firstChunk)&(1<<chunkBits-1)][r&(maxChunk-1):]
}

func (t *table) refAt(slot int) ref { return ref(t.slots[slot] & refMask) }

// slotHash returns the bits of a hash that a slot keeps. They are never all zero.
func slotHash(hash uint64) uint64 { return hash>>refBits | 1<<(hashBits-1) }

// find returns a key's slot and entry, or a nil entry.
func (t *table) find(key []byte, hash uint64) (int, entry) {
	h, mask := slotHash(hash), len(t.slots)-1
	for i := int(h) & mask; ; i = (i + 1) & mask {
		s := t.slots[i]
		if s == 0 {
			return i, nil
		}
		if s>>refBits == h {
			if e := t.entry(ref(s & refMask)); bytes.Equal(e.key(), key) {
				return i, e
			}
		}
	}
}

// entryIn returns a key's entry if the given slot exists and holds it, and otherwise nil.
func (t *table) entryIn(slot int, key []byte) entry {
	if slot < len(t.slots) && t.slots[slot] != 0 {
		if e := t.entry(t.refAt(slot)); bytes.Equal(e.key(), key) {
			return e
		}
	}
	return nil
}

// insert adds a key that the table does not have, without flags and with stamp 0.
func (t *table) insert(key, value []byte, hash uint64) (int, entry) {
	t.count++
	if t.count > len(t.slots)/4*3 {
		t.resize(2 * len(t.slots))
	}
	r, e := t.allocate(key, value, len(value)+2) // a counter can gain two bytes in place
	return t.place(slotHash(hash)<<refBits | uint64(r)), e
}

func (t *table) place(s uint64) int {
	mask := len(t.slots) - 1
	i := int(s>>refBits) & mask
	for t.slots[i] != 0 {
		i = (i + 1) & mask
	}
	t.slots[i] = s
	return i
}

func (t *table) resize(slots int) {
	old := t.slots
	t.slots = make([]uint64, slots)
	for _, s := range old {
		if s != 0 {
			t.place(s)
		}
	}
}

// overwrite gives the entry in a slot a new value, in place if that fits well, and returns the
// entry.
func (t *table) overwrite(slot int, e entry, value []byte) entry {
	if room := e.room(); len(value) > room || room > 4*len(value)+64 {
		return t.move(slot, e, value, len(value)+len(value)/4+2)
	}
	binary.LittleEndian.PutUint32(e[12:], uint32(len(value)))
	copy(e[headerBytes+e.keyLen():], value)
	return e
}

// move replaces the entry in a slot by one at the end of the queue, with the same stamp and flags.
func (t *table) move(slot int, e entry, value []byte, room int) entry {
	r, moved := t.allocate(e.key(), value, room)
	copy(moved, e[:8])
	e[0] |= flagDead
	t.live -= e.size()
	t.slots[slot] = t.slots[slot]&^refMask | uint64(r)
	return moved
}

func (t *table) allocate(key, value []byte, room int) (ref, entry) {
	size, i := headerBytes+len(key)+room, t.filling
	if i < 0 || size > cap(t.chunks[i])-len(t.chunks[i]) {
		i = len(t.chunks)
		capacity := size
		if size <= largeEntry {
			capacity, t.filling = min(max(t.live/2, minChunk, 2*size), maxChunk), i
		}
		t.chunks = append(t.chunks, make([]byte, 0, capacity))
		t.allocated += capacity
	}
	offset := len(t.chunks[i])
	t.chunks[i] = t.chunks[i][:offset+size]
	t.written += size
	t.live += size
	e := entry(t.chunks[i][offset:])
	binary.LittleEndian.PutUint32(e[8:], uint32(len(key)))
	binary.LittleEndian.PutUint32(e[12:], uint32(len(value)))
	binary.LittleEndian.PutUint32(e[16:], uint32(room))
	copy(e[headerBytes:], key)
	copy(e[headerBytes+len(key):], value)
	return ref((t.firstChunk+uint64(i))<<offsetBits&refMask | uint64(offset)), e
}

// remove frees a slot, and closes the gap in the run of slots after it.
func (t *table) remove(slot int, e entry) {
	e[0] |= flagDead
	t.live -= e.size()
	mask := len(t.slots) - 1
	for i := (slot + 1) & mask; t.slots[i] != 0; i = (i + 1) & mask {
		if home := int(t.slots[i] >> refBits); (i-home)&mask >= (i-slot)&mask {
			t.slots[slot], slot = t.slots[i], i
		}
	}
	t.slots[slot] = 0
	t.count--
	if t.count < len(t.slots)/8 && len(t.slots) > minSlots {
		t.resize(len(t.slots) / 2)
	}
}

// wasteful reports whether dead entries take enough space to be worth reclaiming.
func (t *table) wasteful() bool { return t.written-t.live > t.live/2+minChunk }

// recycle frees the first chunk, and returns its size. It calls visit for each live entry in
// it, which must move or remove the entry.
func (t *table) recycle(visit func(slot int, e entry, hash uint64)) int {
	chunk := t.chunks[0]
	if t.filling == 0 {
		t.filling = -1
	}
	for e := entry(chunk); len(e) > 0; e = e[e.size():] {
		if !e.has(flagDead) {
			hash := t.hash(e.key())
			slot, _ := t.find(e.key(), hash)
			visit(slot, e, hash)
		}
	}
	t.chunks[0] = nil
	t.chunks = t.chunks[1:]
	t.firstChunk++
	t.filling--
	t.allocated -= cap(chunk)
	t.written -= len(chunk)
	return cap(chunk)
}

// all yields the live entries in the order of the queue. The caller must not add or move any.
func (t *table) all() iter.Seq2[ref, entry] {
	return func(yield func(ref, entry) bool) {
		for i, chunk := range t.chunks {
			base := (t.firstChunk + uint64(i)) << offsetBits & refMask
			for e := entry(chunk); len(e) > 0; e = e[e.size():] {
				if !e.has(flagDead) && !yield(ref(base|uint64(len(chunk)-len(e))), e) {
					return
				}
			}
		}
	}
}
