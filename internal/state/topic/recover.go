package topic

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/lib/page"
	"github.com/polylog-mq/polylog/internal/record"
)

// Recover is the first command of a shard that has gone back in time, because it had lost its
// majority (ADR 56). The catalog takes definitions for applied that the shard may have lost, so
// Recover carries all of them, and applies at any revision.
type Recover struct {
	// Count is the number of the shard's recoveries, this one included.
	Count    uint32
	Revision Revision
	// Topics are all topics that have partitions in the shard, by id, including those in the trash. Any other is dropped.
	Topics []Definition
}

func (*Recover) shard() {}

// Recover returns the command that brings a recovered shard to the catalog's present revision.
func (c *Catalog) Recover(s record.ShardID, count uint32) *Recover {
	cmd := &Recover{Count: count, Revision: c.revision}
	for _, id := range slices.Sorted(maps.Keys(c.topics)) {
		t := c.topics[id]
		if t.erased() || t.Deleted && fault.On(fault.RecoverDropsTrash) {
			continue
		}
		if d := definition(t, s); len(d.Partitions) > 0 {
			cmd.Topics = append(cmd.Topics, d)
		}
	}
	return cmd
}

// Recoveries returns the Count of the last Recover, 0 if there was none.
func (s *Partitions) Recoveries() uint32 { return s.recoveries }

func (s *Partitions) recover(now record.LogTime, cmd *Recover, fx *Effects) {
	page.Touch(s.pages, shardPage{kind: pageShard})
	isNew := cmd.Count > s.recoveries
	s.revision, s.recoveries = max(s.revision, cmd.Revision), max(s.recoveries, cmd.Count)
	for i := range cmd.Topics {
		// Clients may know epochs of a partition that the shard has lost. The term is above all of them.
		s.defineTopic(now, 0, &cmd.Topics[i], fx)
	}
	var deleted Definition
	for _, id := range slices.Sorted(maps.Keys(s.partitions)) {
		_, listed := slices.BinarySearchFunc(cmd.Topics, s.partitions[id].topic.id, func(d Definition, t ID) int {
			return cmp.Compare(d.Topic, t)
		})
		if !listed && !id.Hidden() {
			deleted.Partitions = append(deleted.Partitions, PartitionDefinition{ID: id})
		}
	}
	s.drop(&deleted, fx)
	if isNew {
		s.noteRecoveredEnds()
	}
}

// AppendTo implements ShardCommand.
func (c *Recover) AppendTo(dst []byte) []byte {
	dst = codec.AppendUvarint(codec.AppendUvarint(append(dst, kindRecover), c.Count), c.Revision)
	return appendDefinitions(dst, c.Topics, kindDefineResharded)
}

func readRecover(r *codec.Reader) *Recover {
	c := &Recover{Count: uint32(r.Uvarint(math.MaxUint32)), Revision: Revision(r.Uvarint(math.MaxUint64))}
	for range r.Count(MaxPartitions, 4) {
		d := readDefinition(r, kindDefineResharded)
		if d.Dropped {
			r.Fail("a recovery that names a dropped topic")
		}
		c.Topics = append(c.Topics, d)
	}
	return c
}
