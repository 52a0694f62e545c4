// Package dedup detects retries, so that a repeated batch is acknowledged again but appended
// only once. Table handles idempotent producers (KIP-98): per partition and producer it
// remembers the epoch and the last five batches. Keys handles batches with a deduplication key,
// for five minutes. Both are pure state machines: the outcome depends only on the state, the
// batch and the log time.
//
// Producers are stored in leaves of 64 slots, and each leaf is a checkpoint page. A new
// producer takes the lowest free slot, and each leaf has a time before which none of its
// producers expires. So a batch touches only its own producer, every operation costs the same
// with one producer or a million, and replicas that applied the same batches have the same
// pages.
//
// A Table belongs to its shard's loop and is not safe for concurrent use.
package dedup

import (
	"errors"
	"fmt"
	"math"
	"math/bits"

	"github.com/polylog-mq/polylog/internal/lib/deadline"
	"github.com/polylog-mq/polylog/internal/lib/page"
	"github.com/polylog-mq/polylog/internal/record"
)

var (
	// ErrOutOfOrder refuses a batch whose first sequence does not follow the
	// last one, or is not 0 in a new epoch.
	ErrOutOfOrder = errors.New("out of order sequence number")
	// ErrFenced refuses a batch of an epoch older than the producer's.
	ErrFenced = errors.New("producer epoch is fenced")
)

// Batch holds the fields of an idempotent producer's batch that Check needs.
type Batch struct {
	Partition record.PartitionID
	Producer  int64 // 0 or more
	Epoch     int16 // 0 or more
	// First and Last are the sequences of the first and the last record, 0 to
	// MaxInt32; Last is below First when they wrap.
	First, Last int32
}

// Outcome is the result of Table.Check.
type Outcome struct {
	// Duplicate means that this batch was already appended. The caller must not append it
	// again, and replies with Base and Time.
	Duplicate bool
	Base      record.Offset  // base offset of the first copy
	Time      record.LogTime // when the first copy was appended

	producer *producer // nil if the producer is unknown
	slot     uint32
}

// Table is the state of one shard's producers.
type Table struct {
	index  map[key]uint32        // slot by producer
	leaves []*leaf               // by slot / slotsPerLeaf; nil: empty
	due    deadline.Queue[*leaf] // the leaves, ordered by expiry time
	// t.free is the number of the first leaf that may have a free slot.
	free int
	// t.later is the earliest time of the next tick. Tick sets it when its caller suspends
	// expiry.
	later record.LogTime

	pages *page.Set[uint32] // by number of the leaf
	// t.cut counts the calls of Freeze, so that Table.touch can tell without a map lookup
	// whether a leaf has been marked dirty since the last checkpoint.
	cut uint32
}

type key struct {
	partition record.PartitionID
	producer  int64
}

// leaf is a page of producers.
type leaf struct {
	used    uint64 // bit i: slots[i] is taken
	number  uint32
	touched uint32         // the value of Table.cut when last marked dirty
	due     record.LogTime // lower bound of its producers' expiry times

	deadline.Place // in Table.due

	slots [slotsPerLeaf]producer
}

// producer is one producer's state in one partition. Its fields are laid out so that Check
// reads only one cache line.
type producer struct {
	key
	epoch int16
	count uint8 // array entries in use, at least 1
	head  uint8 // index of the newest batch
	// Sequence numbers of the most recent batches.
	first, last [batches]int32
	coordinator int32 // coordinator epoch of the last marker, or -1
	base        [batches]record.Offset
	time        [batches]record.LogTime
}

// New returns an empty table.
func New() *Table {
	t := &Table{index: map[key]uint32{}, cut: 1}
	t.pages = page.New(t.encodePage)
	return t
}

// Len returns the number of (partition, producer) pairs that are remembered.
func (t *Table) Len() int { return len(t.index) }

// Check reports whether a batch is a duplicate or may be appended, or fails with ErrOutOfOrder
// or ErrFenced. It changes nothing. A producer that is unknown in the partition may start with
// any sequence.
func (t *Table) Check(b *Batch) (Outcome, error) {
	slot, ok := t.index[key{b.Partition, b.Producer}]
	if !ok {
		return Outcome{}, nil
	}
	p := t.at(slot)
	switch {
	case b.Epoch < p.epoch:
		return Outcome{}, fmt.Errorf("%w: producer %d sent epoch %d after %d", ErrFenced, b.Producer, b.Epoch, p.epoch)
	case b.Epoch > p.epoch:
		if b.First != 0 {
			return Outcome{}, fmt.Errorf("%w: producer %d began epoch %d with %d", ErrOutOfOrder, b.Producer, b.Epoch, b.First)
		}
		return Outcome{producer: p, slot: slot}, nil
	}
	for i := range p.count {
		if p.first[i] == b.First && p.last[i] == b.Last {
			return Outcome{Duplicate: true, Base: p.base[i], Time: p.time[i], producer: p, slot: slot}, nil
		}
	}
	if last := p.last[p.head]; !follows(last, b.First) {
		return Outcome{}, fmt.Errorf("%w: producer %d sent %d after %d", ErrOutOfOrder, b.Producer, b.First, last)
	}
	return Outcome{producer: p, slot: slot}, nil
}

// follows reports whether the second sequence number comes right after the first; MaxInt32
// wraps to 0.
func follows(last, next int32) bool {
	if last == math.MaxInt32 {
		return next == 0
	}
	return next == last+1
}

// Record remembers that a batch was appended at base. v must be the result of Check for that
// batch, with no other batch recorded in between. It allocates nothing for a known producer.
func (t *Table) Record(now record.LogTime, b *Batch, v Outcome, base record.Offset) {
	p := v.producer
	if p == nil {
		p = t.add(now, key{b.Partition, b.Producer})
	} else {
		t.touch(t.leaves[v.slot/slotsPerLeaf])
	}
	if b.Epoch != p.epoch {
		p.epoch, p.count = b.Epoch, 0
	}
	p.record(b.First, b.Last, base, now)
}

// Fence applies a transaction marker: it fences the producer's epochs below the given one, and
// the next batch of this epoch must start at sequence 0. The last argument is the epoch, 0 or
// more, of the coordinator that wrote the marker. If the producer already has the given
// producer epoch or a later one, only the coordinator's epoch is recorded.
func (t *Table) Fence(now record.LogTime, partition record.PartitionID, id int64, epoch int16, coordinator int32) {
	slot, ok := t.index[key{partition, id}]
	var p *producer
	if ok {
		p = t.at(slot)
		if p.epoch >= epoch && p.coordinator == coordinator {
			return
		}
		t.touch(t.leaves[slot/slotsPerLeaf])
	} else {
		p = t.add(now, key{partition, id})
		p.epoch = noEpoch
	}
	p.coordinator = coordinator
	if p.epoch >= epoch {
		return
	}
	p.epoch, p.count = epoch, 0
	p.record(beforeFirst, beforeFirst, 0, now)
}

// beforeFirst is the sequence before 0. It is recorded for the placeholder batch that
// represents a marker.
const beforeFirst = -1

// noEpoch is below every epoch.
const noEpoch = -1

// Epoch returns the epoch that a producer has in a partition, -1 if it is not
// known there.
func (t *Table) Epoch(partition record.PartitionID, id int64) int16 {
	slot, ok := t.index[key{partition, id}]
	if !ok {
		return -1
	}
	return t.at(slot).epoch
}

// record remembers a batch in the producer's ring buffer, overwriting the oldest batch if the
// buffer is full.
func (p *producer) record(first, last int32, base record.Offset, now record.LogTime) {
	if p.count == 0 {
		p.head = batches - 1
	}
	p.head = (p.head + 1) % batches
	p.count = min(p.count+1, batches)
	p.first[p.head], p.last[p.head] = first, last
	p.base[p.head], p.time[p.head] = base, now
}

// at returns the producer in a slot that is taken.
func (t *Table) at(slot uint32) *producer {
	return &t.leaves[slot/slotsPerLeaf].slots[slot%slotsPerLeaf]
}

// add gives a new producer the lowest free slot.
func (t *Table) add(now record.LogTime, k key) *producer {
	if len(t.index) >= MaxProducers {
		t.forgetOldest()
	}
	for t.free < len(t.leaves) && t.leaves[t.free] != nil && t.leaves[t.free].used == math.MaxUint64 {
		t.free++
	}
	if t.free == len(t.leaves) {
		t.leaves = append(t.leaves, nil)
	}
	l := t.leaves[t.free]
	if l == nil {
		l = &leaf{number: uint32(t.free), due: look(now)}
		t.leaves[t.free] = l
		deadline.Set(&t.due, l)
	}
	t.touch(l)
	i := bits.TrailingZeros64(^l.used)
	l.used |= 1 << i
	l.slots[i] = producer{key: k, coordinator: noEpoch}
	t.index[k] = l.number*slotsPerLeaf + uint32(i)
	return &l.slots[i]
}

// seen is when the producer's last batch was appended.
func (p *producer) seen() record.LogTime { return p.time[p.head] }

// touch must be called before every change to a leaf. Only a leaf's first change after each
// Freeze costs a map lookup.
func (t *Table) touch(l *leaf) {
	if l.touched != t.cut {
		page.Touch(t.pages, l.number)
		l.touched = t.cut
	}
}
