package topic

import (
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/record"
)

// Reshard splits and merges stretches of a topic, all or nothing. ErrUnknownTopic,
// ErrStale, ErrInvalidPartitions for a step that is impossible, ErrTooMany.
type Reshard struct {
	UUID UUID
	// Next is Lineage.Next as the proposer saw it; ErrStale if it is another by now.
	// Steps may therefore name the children of earlier steps.
	Next int32
	// Expired has the stretches forgotten that were closed before this time.
	Expired record.LogTime
	Steps   []Step
}

func (*Reshard) catalog() {}

// Step splits an open stretch so that the second child begins At or, with Merge, merges it
// With an adjacent one.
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
	if t.Lease != nil || t.Attributes != nil {
		return nil, fmt.Errorf("%w: %q was declared as a queue or stream, which has one", ErrInvalidPartitions, t.Name)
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

// step closes the parents of a step and adds its children. The first child of a split
// stays on the parent's partition, that of a merge on the lower one: so partition 0 never
// rests.
func (l *Lineage) step(now record.LogTime, step Step) error {
	child := KinesisShard{Number: l.Next(), Partition: NoPartition, Parents: []int32{step.KinesisShard}, Opened: now, Second: int64(now) / 1000}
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

// place gives the open stretches without a partition a resting one or a new one, and each
// partition its generation. It comes after all steps, so that stretches which exist only
// between two of them take no partition.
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
	t.Lineage, _ = c.resharded(now, cmd) // checked
	t.Revision = c.change()
	count := len(t.Lineage.Generations)
	c.touchTopic(t.ID, len(old.Partitions), count)
	c.touchLineage(&t)
	t.Partitions = append(slices.Clip(old.Partitions), c.place(count-len(old.Partitions))...)
	c.put(&t)
	c.announce(&t)
	return &t
}

// touchLineage marks the page of a topic's lineage, if it has one.
func (c *Catalog) touchLineage(t *Topic) {
	if t.Lineage != nil {
		c.pages.Touch(catalogPage{kind: pageLineage, topic: t.ID})
	}
}
