package topic

import (
	"fmt"
	"math"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
)

// AppendTo implements CatalogCommand.
func (c *Reshard) AppendTo(dst []byte) []byte {
	dst = codec.AppendVarint(append(append(c.Spread.appendTo(dst), kindReshard), c.UUID[:]...), c.Next)
	dst = codec.AppendUvarint(codec.AppendVarint(dst, c.Expired), uint(len(c.Steps)))
	for _, s := range c.Steps {
		dst = appendHashKey(codec.AppendVarint(dst, s.KinesisShard), s.At)
		dst = codec.AppendVarint(codec.AppendBool(dst, s.Merge), s.With)
	}
	return dst
}

func readReshard(r *codec.Reader) *Reshard {
	c := &Reshard{UUID: readUUID(r), Next: readInt32(r), Expired: readTime(r)}
	c.Steps = make([]Step, r.Count(math.MaxInt32, 5))
	for i := range c.Steps {
		c.Steps[i] = Step{KinesisShard: readInt32(r), At: readHashKey(r), Merge: r.Bool(), With: readInt32(r)}
	}
	return c
}

func readInt32(r *codec.Reader) int32 { return int32(r.Varint(math.MinInt32, math.MaxInt32)) }

func readTime(r *codec.Reader) record.LogTime {
	return record.LogTime(r.Varint(math.MinInt64, math.MaxInt64))
}

func readGeneration(r *codec.Reader) Generation { return Generation(r.Uvarint(math.MaxUint32)) }

func appendHashKey(dst []byte, k HashKey) []byte {
	return codec.AppendUvarint(codec.AppendUvarint(dst, k.High), k.Low)
}

func readHashKey(r *codec.Reader) HashKey {
	return HashKey{r.Uvarint(math.MaxUint64), r.Uvarint(math.MaxUint64)}
}

// resharded reports whether the command needs the form that has generations.
func (c *Define) resharded() bool {
	return slices.ContainsFunc(c.Topics, func(d Definition) bool {
		return slices.ContainsFunc(d.Partitions, func(p PartitionDefinition) bool { return p.Generation > 0 })
	})
}

// encode appends the checkpoint page of a lineage. It returns false for a nil lineage, which
// has no page.
func (l *Lineage) encode(dst []byte) ([]byte, bool) {
	if l == nil {
		return dst, false
	}
	dst = codec.AppendUvarint(dst, uint(len(l.Generations)))
	for _, g := range l.Generations {
		dst = codec.AppendUvarint(dst, g)
	}
	dst = codec.AppendUvarint(dst, uint(len(l.KinesisShards)))
	for i := range l.KinesisShards {
		s := &l.KinesisShards[i]
		dst = codec.AppendVarint(codec.AppendVarint(dst, s.Number), s.Partition)
		dst = appendHashKey(appendHashKey(dst, s.First), s.Last)
		dst = codec.AppendVarint(codec.AppendVarint(codec.AppendVarint(dst, s.Opened), s.Closed), s.Second)
		dst = codec.AppendUvarint(dst, uint(len(s.Parents)))
		for _, p := range s.Parents {
			dst = codec.AppendVarint(dst, p)
		}
	}
	return dst, true
}

func readLineage(r *codec.Reader) *Lineage {
	l := &Lineage{Generations: make([]Generation, r.Count(MaxPartitionsPerTopic, 1))}
	for i := range l.Generations {
		l.Generations[i] = readGeneration(r)
	}
	l.KinesisShards = make([]KinesisShard, r.Count(MaxKinesisShards, 10))
	least := int64(0)
	for i := range l.KinesisShards {
		s := KinesisShard{
			Number: int32(r.Varint(least, maxKinesisShardNumber)), Partition: int32(r.Varint(NoPartition, int64(len(l.Generations))-1)),
			First: readHashKey(r), Last: readHashKey(r), Opened: readTime(r), Closed: readTime(r), Second: r.Varint(0, math.MaxInt64),
		}
		for range r.Count(2, 1) {
			s.Parents = append(s.Parents, readInt32(r))
		}
		l.KinesisShards[i], least = s, int64(s.Number)+1
	}
	l.index()
	if !l.covers() {
		r.Fail("the open Kinesis shards do not cover all keys")
	}
	return l
}

// covers reports whether every key belongs to exactly one open Kinesis shard, and each of those
// has a partition.
func (l *Lineage) covers() bool {
	for i, s := range l.Open {
		if s.Partition == NoPartition || i > 0 && !l.Open[i-1].Precedes(s) {
			return false
		}
	}
	first, last := evenRange(0, 1)
	return len(l.Open) > 0 && l.Open[0].First == first && l.Open[len(l.Open)-1].Last == last
}

// encode appends the checkpoint page of a partition's fencing state. It returns false if f is
// nil.
func (f *fencing) encode(dst []byte) ([]byte, bool) {
	if f == nil {
		return dst, false
	}
	dst = codec.AppendVarint(dst, f.unfenced)
	if f.boundaries != nil {
		for _, b := range f.boundaries.list {
			dst = codec.AppendVarint(codec.AppendUvarint(dst, b.generation), b.offset)
		}
	}
	return dst, true
}

func readFencing(r *codec.Reader) *fencing {
	f := &fencing{unfenced: readTime(r)}
	var list []boundary
	for last := (boundary{}); r.Len() > 0; {
		b := boundary{readGeneration(r), readOffset(r)}
		if b.generation <= last.generation || b.offset < last.offset {
			r.Fail("boundaries out of order")
		}
		list, last = append(list, b), b
	}
	if list != nil {
		f.boundaries = &Boundaries{list}
	}
	return f
}

// adoptFencing gives restored partitions their fencing.
func (s *Partitions) adoptFencing() error {
	for _, k := range inOrder(s.restoringFencing) {
		p := s.partitions[record.PartitionID(k.id)]
		if p == nil {
			return fmt.Errorf("%w: boundaries of partition %d, which is not there", codec.ErrMalformed, k.id)
		}
		p.fencing = s.restoringFencing[k]
	}
	clear(s.restoringFencing)
	return nil
}
