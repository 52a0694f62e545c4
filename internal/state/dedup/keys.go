package dedup

import (
	"encoding/binary"
	"math"

	"github.com/polylog-mq/polylog/internal/lib/page"
	"github.com/polylog-mq/polylog/internal/record"
)

// Key names a batch that a partition takes once. Its bytes look random: whoever has
// something longer, or chosen by somebody, takes its hash. The zero key names nothing.
type Key [16]byte

// First is the first batch that had a key.
type First struct {
	Base record.Offset
	Time record.LogTime // at which it was appended
}

// Keys is which keys the partitions of a shard have taken in the last KeyWindowMs of log
// time, whatever has become of their records since.
//
// The keys lie in blocks in the order of their arrival, which is also that of their
// end: so a block, which is a page of the checkpoint, is written while it is the last
// one, and then never again. Like a Table it belongs to the loop of its shard.
type Keys struct {
	// index has the newest place of every fingerprint, as the low half of its number.
	// Each place knows the one before it.
	index map[uint32]uint32
	// blocks have consecutive numbers from first on.
	blocks []*block
	first  uint64
	// forgotten is the place, for some partitions, below which their keys count no more.
	forgotten map[record.PartitionID]uint64
	later     record.LogTime // see Table

	pages *page.Set[uint64] // by number of the block
	cut   uint32
	// restoring are the blocks of a restore under way.
	restoring []restoring
}

// block is a page of keys.
type block struct {
	began   record.LogTime // of the first key
	used    int
	touched uint32 // the cut since which it is marked as changed
	taken   [keysPerBlock]taken
}

// taken is a key that a partition has taken. The zero key says that the partition has
// forgotten those before.
type taken struct {
	key       Key
	partition record.PartitionID
	base      record.Offset
	after     uint32 // ms since the block began
	// back is how many places before this one the last one with its fingerprint is, 0 if
	// there was none.
	back uint32
}

// NewKeys returns an empty table.
func NewKeys() *Keys {
	t := &Keys{index: map[uint32]uint32{}, forgotten: map[record.PartitionID]uint64{}, cut: 1}
	t.pages = page.New(t.encodePage)
	return t
}

// Len returns how many keys are remembered, to within those whose time has passed.
func (t *Keys) Len() int {
	if len(t.blocks) == 0 {
		return 0
	}
	return (len(t.blocks)-1)*keysPerBlock + t.blocks[len(t.blocks)-1].used
}

// Find returns the batch of a key that the partition has taken less than KeyWindowMs ago,
// and false if there is none.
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

// Add remembers that a partition has taken the batch of a key, which Find has not
// found, at base.
func (t *Keys) Add(now record.LogTime, partition record.PartitionID, key Key, base record.Offset) {
	t.add(now, taken{key: key, partition: partition, base: base})
}

// Forget lets a partition take all keys anew.
func (t *Keys) Forget(now record.LogTime, partition record.PartitionID) {
	if t.Len() > 0 {
		t.add(now, taken{partition: partition})
	}
}

func (t *Keys) add(now record.LogTime, k taken) {
	n := len(t.blocks)
	if n == 0 || t.blocks[n-1].used == keysPerBlock {
		t.pages.Touch(t.first + uint64(n))
		t.blocks = append(t.blocks, &block{began: now, touched: t.cut})
		n++
	}
	b, number := t.blocks[n-1], t.first+uint64(n-1)
	if b.touched != t.cut {
		t.pages.Touch(number)
		b.touched = t.cut
	}
	k.after = uint32(min(now-b.began, math.MaxUint32))
	b.taken[b.used] = k
	b.used++
	t.link(number*keysPerBlock+uint64(b.used-1), &b.taken[b.used-1])
}

// link puts the newest key into what is derived.
func (t *Keys) link(place uint64, k *taken) {
	if k.key == (Key{}) {
		t.forgotten[k.partition] = place
		return
	}
	f := fingerprint(k.partition, k.key)
	k.back = 0
	if low, ok := t.index[f]; ok {
		k.back = uint32(place) - low
	}
	t.index[f] = uint32(place)
}

// whole returns the number of a place of which the low half is known.
func (t *Keys) whole(low uint32) uint64 {
	next := (t.first + uint64(len(t.blocks))) * keysPerBlock
	return next - uint64(uint32(next)-low)
}

func (t *Keys) at(place uint64) (*block, *taken) {
	b := t.blocks[place/keysPerBlock-t.first]
	return b, &b.taken[place%keysPerBlock]
}

// fingerprint is what a key is looked up by.
func fingerprint(partition record.PartitionID, key Key) uint32 {
	return binary.LittleEndian.Uint32(key[:]) ^ uint32(partition)*0x9E3779B1
}

// end returns when the last key of a block has had its time, rounded up, so that blocks
// share a tick.
func (b *block) end() record.LogTime {
	last := b.began + record.LogTime(b.taken[b.used-1].after)
	return ((last+KeyWindowMs)/onceLookMs + 1) * onceLookMs
}

// NextDeadline returns the log time at which Tick has work to do, and false if the table
// is empty.
func (t *Keys) NextDeadline() (record.LogTime, bool) {
	if len(t.blocks) == 0 {
		return 0, false
	}
	return max(t.later, t.blocks[0].end()), true
}

// Tick frees the memory of keys that have had their time, of a bounded number at a time.
// With hold it does nothing.
func (t *Keys) Tick(now record.LogTime, hold bool) {
	if hold {
		t.later = now + onceLookMs
		return
	}
	for n := 0; n < leavesPerTick && len(t.blocks) > 0 && t.blocks[0].end() <= now; n++ {
		t.drop()
	}
}

// drop forgets the oldest block.
func (t *Keys) drop() {
	b := t.blocks[0]
	t.pages.Touch(t.first)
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
	if len(t.blocks) == 0 { // as after a restart
		t.blocks, t.first = nil, 0
	}
}
