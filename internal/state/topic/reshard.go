package topic

import (
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/page"
	"github.com/polylog-mq/polylog/internal/record"
)

// Reshard atomically splits and merges a topic's Kinesis shards. Errors: ErrUnknownTopic,
// ErrStale, ErrInvalidPartitions for an impossible step, ErrTooMany.
type Reshard struct {
	UUID UUID
	// Next is Lineage.Next as the proposer saw it; the command fails with ErrStale if that has
	// changed. Steps may therefore name the children of earlier steps.
	Next int32
	// Expired is a log time. The command drops the Kinesis shards that were closed before it.
	Expired record.LogTime
	Steps   []Step
	// Spread, if not empty, places the new partitions.
	Spread Spread
}

func (*Reshard) catalog() {}

// Step is one split or merge. A split divides an open Kinesis shard so that the second child
// starts at the hash key in Step.At. If Step.Merge is set, the Kinesis shard is instead merged
// with the adjacent one whose number is in Step.With.
type Step struct {
	KinesisShard int32
	At           HashKey
	Merge        bool
	With         int32
}

// resharded returns the lineage that a command gives its topic.
func (c *Catalog) resharded(now record.LogTime, cmd *Reshard) (*Lineage, error) {
	t, err := c.existing(cmd.UUID)
	if err != nil {
		return nil, err
	}
	if err := t.checkUnmirrored(); err != nil {
		return nil, err
	}
	if t.Lease != nil || t.Attributes != nil {
		return nil, fmt.Errorf("%w: %q was declared as a queue or stream, which has exactly one partition", ErrInvalidPartitions, t.Name)
	}
	old := t.Lineage
	if old == nil {
		old = EvenLineage(len(t.Partitions), t.Created)
	}
	if old.Next() != cmd.Next {
		return nil, fmt.Errorf("%w: %q has been resharded since", ErrStale, t.Name)
	}
	l := &Lineage{KinesisShards: slices.DeleteFunc(slices.Clone(old.KinesisShards), func(s KinesisShard) bool {
		return s.Closed != 0 && s.Closed < cmd.Expired
	})}
	for _, step := range cmd.Steps {
		if err := l.step(max(now, 1), step); err != nil {
			return nil, err
		}
	}
	if len(l.KinesisShards) > MaxKinesisShards || l.Next() > maxKinesisShardNumber {
		return nil, fmt.Errorf("%w: a stream has at most %d open and closed shards", ErrTooMany, MaxKinesisShards)
	}
	l.index()
	l.place(old)
	return l, c.room(len(l.Generations) - len(t.Partitions))
}

// step closes a step's parents and adds its children. The first child of a split stays on the
// parent's partition, and the child of a merge takes the lower partition, so partition 0 is
// never Resting.
func (l *Lineage) step(now record.LogTime, step Step) error {
	child := KinesisShard{
		Number:    l.Next(),
		Partition: NoPartition,
		Parents:   []int32{step.KinesisShard},
		Opened:    now,
		Second:    int64(now) / 1000,
	}
	if step.Merge {
		child.Parents = append(child.Parents, step.With)
	}
	for _, number := range child.Parents {
		p := l.KinesisShard(number)
		if p == nil || p.Closed != 0 {
			return fmt.Errorf("%w: shard %d is not open", ErrInvalidPartitions, number)
		}
		p.Closed, child.Second = now, max(child.Second, p.Second+1)
		if child.Partition == NoPartition || p.Partition != NoPartition && p.Partition < child.Partition {
			child.Partition = p.Partition
		}
	}
	a := l.KinesisShard(step.KinesisShard)
	if !step.Merge {
		if step.At.Compare(a.First) <= 0 || step.At.Compare(a.Last) > 0 {
			return fmt.Errorf("%w: the key does not divide shard %d", ErrInvalidPartitions, a.Number)
		}
		second := child
		second.Number, second.Partition = child.Number+1, NoPartition
		child.First, child.Last, second.First, second.Last = a.First, step.At.Previous(), step.At, a.Last
		l.KinesisShards = append(l.KinesisShards, child, second)
		return nil
	}
	b := l.KinesisShard(step.With)
	if b.Precedes(a) {
		a, b = b, a
	}
	if !a.Precedes(b) {
		return fmt.Errorf("%w: shards %d and %d are not adjacent", ErrInvalidPartitions, a.Number, b.Number)
	}
	child.First, child.Last = a.First, b.Last
	l.KinesisShards = append(l.KinesisShards, child)
	return nil
}

// Precedes reports whether the range of o begins right after that of s.
func (s *KinesisShard) Precedes(o *KinesisShard) bool {
	return o.First != HashKey{} && o.First.Previous() == s.Last
}

// place assigns a resting or new partition to each open Kinesis shard without one, and sets
// each partition's generation. It runs after all steps, so that intermediate Kinesis shards
// take no partition.
func (l *Lineage) place(old *Lineage) {
	l.Generations = slices.Clone(old.Generations)
	for i := range l.Generations {
		l.Generations[i] |= 1
	}
	for i := range l.KinesisShards {
		switch s := &l.KinesisShards[i]; {
		case s.Closed != 0 && s.Number >= old.Next():
			s.Partition = NoPartition
		case s.Closed == 0 && s.Partition != NoPartition:
			l.Generations[s.Partition] = s.Generation()
		}
	}
	free := 0
	for _, s := range l.Open {
		if s.Partition != NoPartition {
			continue
		}
		for free < len(l.Generations) && !l.Generations[free].Resting() {
			free++
		}
		if free == len(l.Generations) {
			l.Generations = append(l.Generations, 0)
		}
		s.Partition, l.Generations[free] = int32(free), s.Generation()
	}
}

func (c *Catalog) reshard(now record.LogTime, cmd *Reshard) *Topic {
	old := c.byUUID[cmd.UUID]
	t := *old
	t.Lineage, _ = c.resharded(now, cmd) // validated by Check
	t.Revision = c.change()
	count := len(t.Lineage.Generations)
	c.touchTopic(t.ID, len(old.Partitions), count)
	c.touchLineage(&t)
	t.Partitions = c.grown(old.Partitions, count, cmd.Spread)
	c.put(&t)
	c.announce(&t)
	return &t
}

// touchLineage marks the page of a topic's lineage, if it has one.
func (c *Catalog) touchLineage(t *Topic) {
	if t.Lineage != nil {
		page.Touch(c.pages, catalogPage{kind: pageLineage, topic: t.ID})
	}
}
