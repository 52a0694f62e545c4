package topic

import (
	"cmp"
	"slices"
	"sort"

	"github.com/polylog-mq/polylog/internal/record"
)

// KinesisShard is what Kinesis calls a shard (a shard, here, is a Raft group): the records of
// one partition from one offset to another, for a range of hash keys. The offsets are
// known to the partition alone; see Boundaries and ADR 26.
type KinesisShard struct {
	// Number is never reused within a topic. A child's is above its parents'.
	Number int32
	// Partition is the number of the partition, NoPartition if one Reshard opened and
	// closed the stretch, so that it has no records.
	Partition   int32
	First, Last HashKey
	// Parents has one number after a split, two after a merge.
	Parents []int32
	// Opened and Closed are log times; Closed is 0 while the stretch is open.
	Opened, Closed record.LogTime
	// Second is Opened in seconds, but above that of each parent. Sequence numbers begin
	// with it, so that those of a key rise from parent to child.
	Second int64
}

// NoPartition is the Partition of a stretch that never had one.
const NoPartition = -1

// Generation returns the generation that the partition has while the stretch is open.
func (s *KinesisShard) Generation() Generation {
	if len(s.Parents) == 0 {
		return 0
	}
	return 2 * Generation(s.Number)
}

// Lineage is the stretches of a topic. It never changes, and may be handed to any
// goroutine; nothing that it holds or returns may be written.
type Lineage struct {
	// KinesisShards are ordered by number. Closed ones are missing once they have expired.
	KinesisShards []KinesisShard
	// Generations is indexed by partition number.
	Generations []Generation
	// Open are the open stretches in the order of their keys, which they cover without gaps.
	Open []*KinesisShard
}

// EvenLineage returns the lineage of a topic that was never resharded: stretch i is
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

// index derives Open.
func (l *Lineage) index() {
	for i := range l.KinesisShards {
		if s := &l.KinesisShards[i]; s.Closed == 0 {
			l.Open = append(l.Open, s)
		}
	}
	slices.SortFunc(l.Open, func(a, b *KinesisShard) int { return a.First.Compare(b.First) })
}

// Next returns the number that the next stretch gets.
func (l *Lineage) Next() int32 { return l.KinesisShards[len(l.KinesisShards)-1].Number + 1 }

// KinesisShard returns the stretch of a number, nil if there is none.
func (l *Lineage) KinesisShard(number int32) *KinesisShard {
	i, ok := slices.BinarySearchFunc(l.KinesisShards, number, func(s KinesisShard, n int32) int { return cmp.Compare(s.Number, n) })
	if !ok {
		return nil
	}
	return &l.KinesisShards[i]
}

// Owner returns the open stretch whose range has a key.
func (l *Lineage) Owner(k HashKey) *KinesisShard {
	return l.Open[sort.Search(len(l.Open), func(i int) bool { return l.Open[i].Last.Compare(k) >= 0 })]
}

// Children returns the stretches that continue a closed one.
func (l *Lineage) Children(parent int32) (children []*KinesisShard) {
	for i := range l.KinesisShards {
		if s := &l.KinesisShards[i]; slices.Contains(s.Parents, parent) {
			children = append(children, s)
		}
	}
	return children
}

// Scale returns the steps that leave n open stretches with equal ranges: it splits where
// a new range begins inside a stretch, and merges the pieces of each range.
func (l *Lineage) Scale(n int) (steps []Step) {
	next, at := l.Next(), 0
	piece := l.Open[0].Number // what is left of Open[at]
	for i := range n {
		_, last := evenRange(i, n)
		whole := int32(-1) // the pieces of range i so far
		for order := -1; order < 0; {
			taken := piece
			if order = l.Open[at].Last.Compare(last); i < n-1 && l.Open[at].Last.near(last) {
				order = 0 // no stretch is made for a few keys
			}
			if order > 0 {
				first, _ := evenRange(i+1, n)
				steps = append(steps, Step{KinesisShard: piece, At: first})
				taken, piece, next = next, next+1, next+2
			} else if at++; at < len(l.Open) {
				piece = l.Open[at].Number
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
