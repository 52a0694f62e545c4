package dedup

import (
	"encoding/binary"
	"math"

	"github.com/polylog-mq/polylog/internal/lib/page"
	"github.com/polylog-mq/polylog/internal/record"
)

// Key is a deduplication key: a partition appends only the first batch with a given key. Its
// bytes must look random, so callers hash longer or client-chosen ids. The zero value means no
// key.
type Key [16]byte

// First describes the first batch that was appended with a given deduplication key.
type First struct {
	Base record.Offset
	Time record.LogTime // when the batch was appended
}

// Keys holds the deduplication keys that a shard's partitions have seen in the last KeyWindowMs
// of log time, even if their records have been deleted since.
//
// Keys are stored in blocks in arrival order, which is also expiry order. A block is a
// checkpoint page, and only the last block ever changes. Like a Table, Keys belongs to its
// shard's loop.
type Keys struct {
	// index maps a fingerprint to the low 32 bits of its newest entry's position. Each entry
	// links to the previous one with that fingerprint.
	index map[uint32]uint32
	// blocks are numbered consecutively, starting at t.first.
	blocks []*block
	first  uint64
	// forgotten holds, per partition, the position below which its keys are invalid; see
	// Forget.
	forgotten map[record.PartitionID]uint64
	later     record.LogTime // the earliest time of the next tick; see Table.later
	// lastClaim is the highest number of a claim.
	lastClaim int64

	pages *page.Set[uint64] // by number of the block
	cut   uint32
	// restoring holds the blocks read so far during a restore.
	restoring []restoring
}

// block is a page of keys.
type block struct {
	began   record.LogTime // when the first key was added
	used    int
	touched uint32 // the value of Keys.cut when last marked dirty
	taken   [keysPerBlock]taken
}

// taken is a key that a partition has seen. An entry with the zero key invalidates the
// partition's earlier keys.
type taken struct {
	key       Key
	partition record.PartitionID
	base      record.Offset
	after     uint32 // ms since the block began
	// back is the distance to the previous entry with the same fingerprint, or 0 if there is
	// none.
	back uint32
}

// NewKeys returns an empty table.
func NewKeys() *Keys {
	t := &Keys{index: map[uint32]uint32{}, forgotten: map[record.PartitionID]uint64{}, cut: 1}
	t.pages = page.New(t.encodePage)
	return t
}

// Len returns the number of stored keys, which may include expired ones.
func (t *Keys) Len() int {
	if len(t.blocks) == 0 {
		return 0
	}
	return (len(t.blocks)-1)*keysPerBlock + t.blocks[len(t.blocks)-1].used
}

// Find returns the batch that the partition appended with this key less than KeyWindowMs ago,
// or false.
func (t *Keys) Find(now record.LogTime, partition record.PartitionID, key Key) (First, bool) {
	low, ok := t.index[fingerprint(partition, key)]
	if !ok {
		return First{}, false
	}
	oldest := max(t.first*keysPerBlock, t.forgotten[partition])
	for place := t.whole(low); place >= oldest; {
		b, k := t.at(place)
		at := b.began + record.LogTime(k.after)
		switch {
		case now-at >= KeyWindowMs:
			return First{}, false
		case k.key == key && k.partition == partition:
			return First{k.base, at}, true
		case k.back == 0 || uint64(k.back) > place:
			return First{}, false
		}
		place -= uint64(k.back)
	}
	return First{}, false
}

// Add records that a partition appended the key's batch at base. Find must not have found the
// key.
func (t *Keys) Add(now record.LogTime, partition record.PartitionID, key Key, base record.Offset) {
	t.add(now, taken{key: key, partition: partition, base: base})
}

// Forget invalidates all keys of a partition, so that they can be used again.
func (t *Keys) Forget(now record.LogTime, partition record.PartitionID) {
	if t.Len() > 0 {
		t.add(now, taken{partition: partition})
	}
}

// Advance remembers a number under a key, in place of an offset. If the partition has had a higher one with that key
// less than KeyWindowMs ago, it changes nothing and returns false.
func (t *Keys) Advance(now record.LogTime, partition record.PartitionID, key Key, number int64) bool {
	if last, ok := t.Find(now, partition, key); ok && int64(last.Base) > number {
		return false
	}
	t.add(now, taken{key: key, partition: partition, base: record.Offset(number)})
	return true
}

func (t *Keys) add(now record.LogTime, k taken) {
	n := len(t.blocks)
	if n == 0 || t.blocks[n-1].used == keysPerBlock {
		page.Touch(t.pages, t.first+uint64(n))
		t.blocks = append(t.blocks, &block{began: now, touched: t.cut})
		n++
	}
	b, number := t.blocks[n-1], t.first+uint64(n-1)
	if b.touched != t.cut {
		page.Touch(t.pages, number)
		b.touched = t.cut
	}
	k.after = uint32(min(now-b.began, math.MaxUint32))
	b.taken[b.used] = k
	b.used++
	t.link(number*keysPerBlock+uint64(b.used-1), &b.taken[b.used-1])
}

// link adds the newest key to the indexes.
func (t *Keys) link(place uint64, k *taken) {
	if k.key == (Key{}) {
		t.forgotten[k.partition] = place
		return
	}
	if k.partition == claimPartition {
		t.lastClaim = max(t.lastClaim, int64(k.base))
	}
	f := fingerprint(k.partition, k.key)
	k.back = 0
	if low, ok := t.index[f]; ok {
		k.back = uint32(place) - low
		// Skip an entry that this one replaces, so that a busy key does not lengthen other keys' searches.
		if _, previous := t.at(place - uint64(k.back)); previous.key == k.key && previous.partition == k.partition {
			k.back += previous.back
			if previous.back == 0 {
				k.back = 0
			}
		}
	}
	t.index[f] = uint32(place)
}

// whole reconstructs a position from its low 32 bits.
func (t *Keys) whole(low uint32) uint64 {
	next := (t.first + uint64(len(t.blocks))) * keysPerBlock
	return next - uint64(uint32(next)-low)
}

func (t *Keys) at(place uint64) (*block, *taken) {
	b := t.blocks[place/keysPerBlock-t.first]
	return b, &b.taken[place%keysPerBlock]
}

// fingerprint returns the 32-bit hash under which a key is indexed.
func fingerprint(partition record.PartitionID, key Key) uint32 {
	return binary.LittleEndian.Uint32(key[:]) ^ uint32(partition)*0x9E3779B1
}

// end returns when the block's last key expires, rounded up so that blocks share a tick.
func (b *block) end() record.LogTime {
	last := b.began + record.LogTime(b.taken[b.used-1].after)
	return ((last+KeyWindowMs)/keyLookMs + 1) * keyLookMs
}

// NextDeadline returns the log time at which Tick has work to do, and false if the table
// is empty.
func (t *Keys) NextDeadline() (record.LogTime, bool) {
	if len(t.blocks) == 0 {
		return 0, false
	}
	return max(t.later, t.blocks[0].end()), true
}

// Tick frees a bounded number of blocks of expired keys. If hold is set, it frees nothing.
func (t *Keys) Tick(now record.LogTime, hold bool) {
	if hold {
		t.later = now + keyLookMs
		return
	}
	for n := 0; n < leavesPerTick && len(t.blocks) > 0 && t.blocks[0].end() <= now; n++ {
		t.drop()
	}
}

// drop forgets the oldest block.
func (t *Keys) drop() {
	b := t.blocks[0]
	page.Touch(t.pages, t.first)
	for i := range b.used {
		place, k := t.first*keysPerBlock+uint64(i), &b.taken[i]
		if k.key == (Key{}) {
			if t.forgotten[k.partition] == place {
				delete(t.forgotten, k.partition)
			}
			continue
		}
		if f := fingerprint(k.partition, k.key); t.index[f] == uint32(place) {
			delete(t.index, f)
		}
	}
	t.blocks[0] = nil
	t.blocks = t.blocks[1:]
	t.first++
	if len(t.blocks) == 0 { // restart the numbering, as a restored empty table does
		t.blocks, t.first = nil, 0
	}
}
