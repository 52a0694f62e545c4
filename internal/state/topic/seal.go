package topic

import (
	"fmt"
	"math"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/lib/page"
	"github.com/polylog-mq/polylog/internal/record"
)

// The catalog deletes a topic, but only its shard knows whether a condition of the deletion holds. So the shard
// checks the condition and seals the partition in one step, and then sends the deletion to the catalog (ADR 91):
//
//	      Seal              DeleteSealed, Define
//	live ──────► sealed ─────────────────────────► dropped, or in the trash without the seal
//
// A sealed partition takes no records. Nothing but the deletion of its topic removes the seal.

// AnyEnd is the Seal.End without a condition.
const AnyEnd record.Offset = -1

// Seal closes the only partition of a topic that is to be deleted. It succeeds if the partition is already sealed.
// Errors: ErrUnknownPartition, also if the topic has been in the trash since Deletion.Count; ErrStale.
type Seal struct {
	Partition record.PartitionID
	// End is the high watermark that the partition must have, or AnyEnd.
	End      record.Offset
	Deletion DeleteSealed
}

// DeleteSealed is TrashTopic, or DeleteTopic if KeepMs is 0. Shards repeat it, so it names the topic's trash
// count, and a late copy cannot delete a restored topic. Error: ErrUnknownTopic.
type DeleteSealed struct {
	UUID   UUID
	Count  TrashCount
	KeepMs int64
}

func (*Seal) shard()           {}
func (*DeleteSealed) catalog() {}

// Sealed reports whether the partition waits for the deletion of its topic.
func (p *Partition) Sealed() bool { return p.deletion != nil }

// Deletion returns the command that the catalog must apply for a sealed partition, and otherwise nil. It is immutable.
func (p *Partition) Deletion() *DeleteSealed { return p.deletion }

func (s *Partitions) seal(cmd *Seal, fx *Effects) error {
	switch p := s.partitions[cmd.Partition]; {
	case p == nil || p.Trashed() || p.Settings().TrashCount != cmd.Deletion.Count:
		return fmt.Errorf("%w: %d", ErrUnknownPartition, cmd.Partition)
	case p.Sealed():
	case cmd.End != AnyEnd && cmd.End != p.next && !fault.On(fault.SealIgnoresEnd):
		return fmt.Errorf("%w: the partition ends at %d, not at %d", ErrStale, p.next, cmd.End)
	default:
		s.setDeletion(p, new(cmd.Deletion))
		fx.Defined = append(fx.Defined, p)
	}
	return nil
}

func (s *Partitions) setDeletion(p *Partition, d *DeleteSealed) {
	page.Touch(s.pages, shardPage{kind: pageSeal, id: uint64(p.id)})
	p.deletion = d
}

// adoptSeals attaches the restored seals to their partitions.
func (s *Partitions) adoptSeals() error {
	for _, k := range inOrder(s.restoringSeals) {
		p := s.partitions[record.PartitionID(k.id)]
		if p == nil {
			return fmt.Errorf("%w: the seal of partition %d, which is not there", codec.ErrMalformed, k.id)
		}
		p.deletion = s.restoringSeals[k]
	}
	clear(s.restoringSeals)
	return nil
}

func (c *Catalog) checkDeleteSealed(cmd *DeleteSealed) error {
	t, err := c.existing(cmd.UUID)
	if err == nil && t.TrashCount != cmd.Count {
		return fmt.Errorf("%w: %q has been restored since it was sealed", ErrUnknownTopic, t.Name)
	}
	return err
}

// deleteSealed must not refuse, or the partition would stay sealed. So a topic that has become a mirror's copy,
// which the trash does not take, is deleted permanently.
func (c *Catalog) deleteSealed(now record.LogTime, cmd *DeleteSealed) *Topic {
	if cmd.KeepMs == 0 || c.byUUID[cmd.UUID].Mirror.Phase.Closed() {
		return c.delete(&DeleteTopic{UUID: cmd.UUID})
	}
	return c.moveToTrash(now, &TrashTopic{UUID: cmd.UUID, KeepMs: cmd.KeepMs})
}

// AppendTo implements ShardCommand.
func (c *Seal) AppendTo(dst []byte) []byte {
	return c.Deletion.AppendFields(codec.AppendVarint(codec.AppendUvarint(append(dst, kindSeal), c.Partition), c.End))
}

func readSeal(r *codec.Reader) *Seal {
	return &Seal{record.PartitionID(r.Uvarint(math.MaxUint64)), record.Offset(r.Varint(int64(AnyEnd), math.MaxInt64)), ReadDeleteSealed(r)}
}

// AppendTo implements CatalogCommand.
func (c *DeleteSealed) AppendTo(dst []byte) []byte {
	return c.AppendFields(append(dst, kindDeleteSealed))
}

// AppendFields appends the command without its kind.
func (c *DeleteSealed) AppendFields(dst []byte) []byte {
	return codec.AppendVarint(TrashEntry{c.UUID, c.Count}.appendTo(dst), c.KeepMs)
}

// ReadDeleteSealed reads what AppendFields wrote.
func ReadDeleteSealed(r *codec.Reader) DeleteSealed {
	return DeleteSealed{readUUID(r), readTrashCount(r), r.Varint(0, MaxTrashMs)}
}
