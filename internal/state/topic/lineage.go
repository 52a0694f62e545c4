package topic

import (
	"cmp"
	"slices"
	"sort"

	"github.com/polylog-mq/polylog/internal/record"
)

// KinesisShard is what Kinesis calls a shard (elsewhere in Polylog a shard is a Raft group): an
// offset range of one partition that holds the records for a range of hash keys. Only the
// partition knows the offsets; see Boundaries and ADR 26.
type KinesisShard struct {
	// Number is never reused within a topic. A child's is above its parents'.
	Number int32
	// Partition is the partition number, or NoPartition if a single Reshard opened and closed
	// the Kinesis shard, so that it has no records.
	Partition   int32
	First, Last HashKey
	// Parents has one number after a split, two after a merge.
	Parents []int32
	// Opened and Closed are log times; Closed is 0 while the Kinesis shard is open.
	Opened, Closed record.LogTime
	// Second is the opening time in seconds, raised if necessary to exceed each parent's value.
	// Sequence numbers start with it, so a key's sequence numbers increase from parent to
	// child.
	Second int64
}

// NoPartition is the Partition of a Kinesis shard that never had one.
const NoPartition = -1

// Generation returns the partition's generation while the Kinesis shard is open.
func (s *KinesisShard) Generation() Generation {
	if len(s.Parents) == 0 {
		return 0
	}
	return 2 * Generation(s.Number)
}

// Lineage holds the Kinesis shards of a topic. It is immutable and may be passed to any
// goroutine; callers must not modify anything that it holds or returns.
type Lineage struct {
	// KinesisShards are ordered by number. Closed ones are missing once they have expired.
	KinesisShards []KinesisShard
	// Generations is indexed by partition number.
	Generations []Generation
	// Open lists the open Kinesis shards in key order. They cover all hash keys without gaps.
	Open []*KinesisShard
}

// EvenLineage returns the lineage of a topic that was never resharded: Kinesis shard i is
// partition i, and the ranges are equal.
func EvenLineage(partitions int, created record.LogTime) *Lineage {
	l := &Lineage{KinesisShards: make([]KinesisShard, partitions), Generations: make([]Generation, partitions)}
	for i := range l.KinesisShards {
		s := KinesisShard{Number: int32(i), Partition: int32(i), Opened: created, Second: int64(created) / 1000}
		s.First, s.Last = evenRange(i, partitions)
		l.KinesisShards[i] = s
	}
	l.index()
	return l
}

// index computes l.Open from l.KinesisShards.
func (l *Lineage) index() {
	for i := range l.KinesisShards {
		if s := &l.KinesisShards[i]; s.Closed == 0 {
			l.Open = append(l.Open, s)
		}
	}
	slices.SortFunc(l.Open, func(a, b *KinesisShard) int { return a.First.Compare(b.First) })
}

// Next returns the number of the next Kinesis shard.
func (l *Lineage) Next() int32 { return l.KinesisShards[len(l.KinesisShards)-1].Number + 1 }

// KinesisShard returns the Kinesis shard with this number, or nil.
func (l *Lineage) KinesisShard(number int32) *KinesisShard {
	i, ok := slices.BinarySearchFunc(l.KinesisShards, number, func(s KinesisShard, n int32) int { return cmp.Compare(s.Number, n) })
	if !ok {
		return nil
	}
	return &l.KinesisShards[i]
}

// Owner returns the open Kinesis shard whose range contains a key.
func (l *Lineage) Owner(k HashKey) *KinesisShard {
	return l.Open[sort.Search(len(l.Open), func(i int) bool { return l.Open[i].Last.Compare(k) >= 0 })]
}

// Children returns the children of a closed Kinesis shard.
func (l *Lineage) Children(parent int32) (children []*KinesisShard) {
	for i := range l.KinesisShards {
		if s := &l.KinesisShards[i]; slices.Contains(s.Parents, parent) {
			children = append(children, s)
		}
	}
	return children
}

// Scale returns the steps that result in n open Kinesis shards with equal ranges. It splits
// where a new range starts inside an existing shard, and merges the pieces of each range.
func (l *Lineage) Scale(n int) (steps []Step) {
	next, at := l.Next(), 0
	piece := l.Open[0].Number // the part of Open[at] not yet assigned to a range
	for i := range n {
		_, last := evenRange(i, n)
		whole := int32(-1) // the merged pieces of range i so far
		for order := -1; order < 0; {
			taken := piece
			order = l.Open[at].Last.Compare(last)
			if i < n-1 && l.Open[at].Last.near(last) {
				order = 0 // do not create a Kinesis shard for a rounding error
			}
			if order > 0 {
				first, _ := evenRange(i+1, n)
				steps = append(steps, Step{KinesisShard: piece, At: first})
				taken, piece, next = next, next+1, next+2
			} else {
				at++
				if at < len(l.Open) {
					piece = l.Open[at].Number
				}
			}
			if whole >= 0 {
				steps = append(steps, Step{KinesisShard: whole, Merge: true, With: taken})
				taken, next = next, next+1
			}
			whole = taken
		}
	}
	return steps
}
