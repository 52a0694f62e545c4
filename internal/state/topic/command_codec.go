package topic

import (
	"fmt"
	"math"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/lib/kafkaconfig"
	"github.com/polylog-mq/polylog/internal/record"
)

// The first byte of a logged command. They are part of the log's format: never
// change one, and give a new form a new number.
const (
	kindBootstrap                    = 1
	kindCreateTopic                  = 2
	kindDeleteTopic                  = 3
	kindAlterConfigs                 = 4
	kindCreatePartitions             = 5
	kindAllocateProducerIDs          = 6
	kindConfirm                      = 7
	kindCreateQueue                  = 8 // CreateTopic with a lease set
	kindAlterQueue                   = 9
	kindCreateStream                 = 10 // CreateTopic with attributes alone
	kindCreateWithProtocolAttributes = 11 // protocol attributes, then one of the three other CreateTopic forms
	kindAnnotate                     = 12
	kindReshard                      = 14
	kindCreatePlaced                 = 20 // an affinity, then any other CreateTopic
	kindCreateDistinct               = 21 // CreateTopic with Distinct, then one of the others
	kindCreateInShards               = 22 // a list of shards, then any other CreateTopic
	kindMarkTiered                   = 23
	kindUnmarkTiered                 = 24
	kindCreateMirror                 = 40 // a Mirror, then any other CreateTopic
	kindChangeMirror                 = 41
	kindCopyDeclaration              = 42
	kindTrashTopic                   = 50
	kindRestoreTopic                 = 51
	kindEraseTopic                   = 52
	kindSpread                       = 53 // a Spread, then a command that can add partitions
	kindDeleteSealed                 = 54
	kindDeleteUnchanged              = 55

	kindDefineOld       = 1 // Define with TermIsEpoch
	kindDeleteRecords   = 2
	kindDefine          = 3
	kindSetID           = 5
	kindExclude         = 6
	kindDefineResharded = 14 // Define with generations
	kindStartAccounting = 60
	kindRecover         = 40
	kindDeleteCompacted = 23 // DeleteRecords with IgnorePolicy
	kindDeleteWithGaps  = 61 // DeleteRecords with Gaps
	kindSeal            = 62
)

// AppendTo implements CatalogCommand.
func (c *Bootstrap) AppendTo(dst []byte) []byte {
	return appendShards(append(dst, kindBootstrap), c.Shards)
}

func appendShards(dst []byte, shards []record.ShardID) []byte {
	dst = codec.AppendUvarint(dst, uint(len(shards)))
	for _, s := range shards {
		dst = codec.AppendUvarint(dst, s)
	}
	return dst
}

func readShards(r *codec.Reader) []record.ShardID {
	shards := make([]record.ShardID, r.Count(math.MaxInt32, 1))
	for i := range shards {
		shards[i] = record.ShardID(r.Uvarint(math.MaxUint32))
	}
	return shards
}

// AppendTo implements CatalogCommand.
func (c *CreateTopic) AppendTo(dst []byte) []byte {
	dst = c.Spread.appendTo(dst)
	if c.Mirror != (Mirror{}) {
		dst = c.Mirror.appendTo(append(dst, kindCreateMirror))
	}
	if len(c.Shards) > 0 {
		dst = appendShards(append(dst, kindCreateInShards), c.Shards)
	}
	if c.Distinct {
		dst = append(dst, kindCreateDistinct)
	}
	if c.Affinity != "" {
		dst = codec.AppendBytes(append(dst, kindCreatePlaced), c.Affinity)
	}
	if len(c.ProtocolAttributes) > 0 {
		dst = codec.AppendBytes(append(dst, kindCreateWithProtocolAttributes), c.ProtocolAttributes)
	}
	if c.Lease != nil {
		dst = codec.AppendBytes(append(dst, kindCreateQueue), c.Lease)
		dst = append(codec.AppendBytes(dst, c.Attributes), c.UUID[:]...)
	} else if c.Attributes != nil {
		dst = append(codec.AppendBytes(append(dst, kindCreateStream), c.Attributes), c.UUID[:]...)
	} else {
		dst = append(append(dst, kindCreateTopic), c.UUID[:]...)
	}
	dst = codec.AppendBytes(dst, c.Tenant)
	dst = codec.AppendBytes(dst, c.Name)
	dst = codec.AppendVarint(dst, c.Partitions)
	return kafkaconfig.AppendPairs(dst, c.Config)
}

// AppendTo implements CatalogCommand.
func (c *AlterQueue) AppendTo(dst []byte) []byte {
	return codec.AppendBytes(append(append(dst, kindAlterQueue), c.UUID[:]...), c.Lease)
}

// AppendTo implements CatalogCommand.
func (c *Annotate) AppendTo(dst []byte) []byte {
	dst = codec.AppendUvarint(append(append(dst, kindAnnotate), c.UUID[:]...), c.After)
	return codec.AppendBytes(codec.AppendBytes(codec.AppendBytes(dst, c.ProtocolAttributes), c.Lease), c.Attributes)
}

// AppendTo implements CatalogCommand.
func (c *DeleteTopic) AppendTo(dst []byte) []byte {
	return append(append(dst, kindDeleteTopic), c.UUID[:]...)
}

// AppendTo implements CatalogCommand.
func (c *AlterConfigs) AppendTo(dst []byte) []byte {
	dst = append(append(dst, kindAlterConfigs), c.UUID[:]...)
	dst = codec.AppendBool(dst, c.Replace)
	return kafkaconfig.AppendChanges(dst, c.Changes)
}

// AppendTo implements CatalogCommand.
func (c *CreatePartitions) AppendTo(dst []byte) []byte {
	dst = append(append(c.Spread.appendTo(dst), kindCreatePartitions), c.UUID[:]...)
	return codec.AppendVarint(dst, c.Count)
}

// AppendTo implements CatalogCommand.
func (c *AllocateProducerIDs) AppendTo(dst []byte) []byte {
	return codec.AppendVarint(append(dst, kindAllocateProducerIDs), c.Count)
}

// AppendTo implements CatalogCommand.
func (c *Confirm) AppendTo(dst []byte) []byte {
	dst = codec.AppendUvarint(append(dst, kindConfirm), c.Shard)
	return codec.AppendUvarint(dst, c.Revision)
}

// DecodeCatalogCommand decodes a catalog command without validating its fields: Apply rejects
// invalid client input identically on every replica, and such input must not look like log
// corruption. It allocates in proportion to b and does not retain it.
func DecodeCatalogCommand(b []byte) (CatalogCommand, error) {
	r := codec.NewReader(b)
	var cmd CatalogCommand
	var spread Spread
	kind := r.Byte()
	if kind == kindSpread {
		spread, kind = readSpread(&r), r.Byte()
	}
	switch kind {
	case kindBootstrap:
		cmd = &Bootstrap{Shards: readShards(&r)}
	case kindCreateTopic, kindCreateQueue, kindCreateStream, kindCreateWithProtocolAttributes,
		kindCreatePlaced, kindCreateDistinct, kindCreateInShards,
		kindCreateMirror:
		cmd = readCreateTopic(&r, kind)
	case kindCopyDeclaration:
		cmd = &CopyDeclaration{readUUID(&r), ReadDeclaration(&r)}
	case kindChangeMirror:
		cmd = readChangeMirror(&r)
	case kindAnnotate:
		c := &Annotate{UUID: readUUID(&r), After: Revision(r.Uvarint(math.MaxUint64)), ProtocolAttributes: readSome(&r)}
		c.Lease, c.Attributes = readSome(&r), readSome(&r)
		cmd = c
	case kindReshard:
		cmd = readReshard(&r)
	case kindAlterQueue:
		cmd = &AlterQueue{UUID: readUUID(&r), Lease: readBlob(&r)}
	case kindDeleteTopic:
		cmd = &DeleteTopic{UUID: readUUID(&r)}
	case kindTrashTopic:
		cmd = new(readTrashTopic(&r))
	case kindDeleteSealed:
		cmd = new(ReadDeleteSealed(&r))
	case kindDeleteUnchanged:
		cmd = readDeleteUnchanged(&r)
	case kindRestoreTopic:
		cmd = &RestoreTopic{readTrashEntry(&r), readText(&r), readTrashTopic(&r)}
	case kindEraseTopic:
		cmd = &EraseTopic{readTrashEntry(&r), EraseReason(r.Uvarint(uint64(EraseReasons - 1)))}
	case kindAlterConfigs:
		cmd = &AlterConfigs{UUID: readUUID(&r), Replace: r.Bool(), Changes: kafkaconfig.ReadChanges(&r)}
	case kindCreatePartitions:
		cmd = &CreatePartitions{UUID: readUUID(&r), Count: int32(r.Varint(math.MinInt32, math.MaxInt32))}
	case kindAllocateProducerIDs:
		cmd = &AllocateProducerIDs{Count: r.Varint(math.MinInt64, math.MaxInt64)}
	case kindMarkTiered:
		cmd = &MarkTiered{readUUID(&r), r.Uvarint(math.MaxUint64)}
	case kindUnmarkTiered:
		cmd = &UnmarkTiered{readUUID(&r), r.Uvarint(math.MaxUint64)}
	case kindConfirm:
		cmd = &Confirm{
			Shard: record.ShardID(r.Uvarint(math.MaxUint32)), Revision: Revision(r.Uvarint(math.MaxUint64)),
		}
	default:
		r.Fail("command kind %d", kind)
	}
	if field := spreadOf(cmd); field != nil {
		*field = spread
	} else if spread != nil {
		r.Fail("a spread before command kind %d", kind)
	}
	if err := r.Close(); err != nil {
		return nil, fmt.Errorf("decoding a catalog command: %w", err)
	}
	return cmd, nil
}

func readCreateTopic(r *codec.Reader, kind byte) *CreateTopic {
	c := &CreateTopic{}
	if kind == kindCreateMirror {
		c.Mirror, kind = readMirror(r), r.Byte()
		if c.Mirror == (Mirror{}) {
			r.Fail("a mirror without a state")
		}
	}
	if kind == kindCreateInShards {
		c.Shards, kind = readShards(r), r.Byte()
		if len(c.Shards) == 0 {
			r.Fail("a topic placed in no shard")
		}
	}
	if kind == kindCreateDistinct {
		c.Distinct, kind = true, r.Byte()
	}
	if kind == kindCreatePlaced {
		c.Affinity, kind = string(readSome(r)), r.Byte()
	}
	if kind == kindCreateWithProtocolAttributes {
		c.ProtocolAttributes, kind = readSome(r), r.Byte()
	}
	switch kind {
	case kindCreateTopic:
	case kindCreateQueue:
		c.Lease, c.Attributes = readBlob(r), readBlob(r)
	case kindCreateStream:
		c.Attributes = readBlob(r)
	default:
		r.Fail("a topic created by command kind %d", kind)
	}
	c.UUID, c.Tenant, c.Name = readUUID(r), readText(r), readText(r)
	c.Partitions, c.Config = int32(r.Varint(math.MinInt32, math.MaxInt32)), kafkaconfig.ReadPairs(r)
	return c
}

// readBlob reads bytes of any length that the input holds, copied, never nil.
func readBlob(r *codec.Reader) []byte { return append([]byte{}, r.Bytes(math.MaxInt32)...) }

// readSome is like readBlob, but returns nil for an empty value.
func readSome(r *codec.Reader) []byte {
	if b := readBlob(r); len(b) > 0 {
		return b
	}
	return nil
}

func readUUID(r *codec.Reader) (u UUID) {
	for i := range u {
		u[i] = r.Byte()
	}
	return u
}

// readText reads a string of any length that the input holds.
func readText(r *codec.Reader) string { return r.String(math.MaxInt32) }

// AppendTo implements ShardCommand.
func (c *Define) AppendTo(dst []byte) []byte {
	kind := byte(kindDefine)
	if c.TermIsEpoch {
		kind = kindDefineOld
	} else if c.resharded() {
		kind = kindDefineResharded
	}
	dst = codec.AppendUvarint(append(dst, kind), c.After)
	return appendDefinitions(codec.AppendUvarint(dst, c.Revision), c.Topics, kind)
}

func appendDefinitions(dst []byte, topics []Definition, kind byte) []byte {
	dst = codec.AppendUvarint(dst, uint(len(topics)))
	for i := range topics {
		d := &topics[i]
		dst = codec.AppendUvarint(dst, d.Topic)
		dst = codec.AppendUvarint(dst, d.Revision)
		dst = codec.AppendBool(dst, d.Dropped)
		if !d.Dropped {
			dst = d.Settings.appendTo(dst)
		}
		dst = codec.AppendUvarint(dst, uint(len(d.Partitions)))
		for _, p := range d.Partitions {
			dst = codec.AppendUvarint(dst, p.ID)
			dst = codec.AppendVarint(dst, p.FirstEpoch)
			if kind == kindDefineResharded {
				dst = codec.AppendUvarint(dst, p.Generation)
			}
		}
	}
	return dst
}

// AppendTo implements ShardCommand.
func (c *DeleteRecords) AppendTo(dst []byte) []byte {
	kind := byte(kindDeleteRecords)
	if c.IgnorePolicy {
		kind = kindDeleteCompacted
	} else if c.Gaps > 0 {
		kind = kindDeleteWithGaps
	}
	dst = codec.AppendVarint(codec.AppendUvarint(append(dst, kind), c.Partition), c.Before)
	if kind == kindDeleteWithGaps {
		dst = codec.AppendVarint(dst, c.Gaps)
	}
	return dst
}

// AppendTo implements ShardCommand.
func (c *SetID) AppendTo(dst []byte) []byte {
	dst = codec.AppendVarint(codec.AppendUvarint(append(dst, kindSetID), c.Partition), c.At)
	return appendEntryID(codec.AppendVarint(appendEntryID(appendEntryID(dst, c.ID), c.Least), c.Added), c.Deleted)
}

func appendEntryID(dst []byte, id record.EntryID) []byte {
	return codec.AppendUvarint(codec.AppendUvarint(dst, uint64(id.Time)), id.Seq)
}

func readEntryID(r *codec.Reader) record.EntryID {
	return record.EntryID{Time: record.LogTime(r.Uvarint(math.MaxUint64)), Seq: r.Uvarint(math.MaxUint64)}
}

// DecodeShardCommand reads what AppendTo of a shard command wrote. It keeps
// nothing of b.
func DecodeShardCommand(b []byte) (ShardCommand, error) {
	r := codec.NewReader(b)
	var cmd ShardCommand
	switch kind := r.Byte(); kind {
	case kindDefine, kindDefineOld, kindDefineResharded:
		c := &Define{
			TermIsEpoch: kind == kindDefineOld,
			After:       Revision(r.Uvarint(math.MaxUint64)), Revision: Revision(r.Uvarint(math.MaxUint64)),
		}
		// The smallest definition is a dropped topic: id, revision, flag, count.
		c.Topics = make([]Definition, r.Count(definesPerCommand, 4))
		for i := range c.Topics {
			c.Topics[i] = readDefinition(&r, kind)
		}
		cmd = c
	case kindDeleteRecords, kindDeleteCompacted, kindDeleteWithGaps:
		c := &DeleteRecords{
			Partition: record.PartitionID(r.Uvarint(math.MaxUint64)), Before: record.Offset(r.Varint(math.MinInt64, math.MaxInt64)),
			IgnorePolicy: kind == kindDeleteCompacted,
		}
		if kind == kindDeleteWithGaps {
			c.Gaps = r.Varint(1, math.MaxInt64)
		}
		cmd = c
	case kindSetID:
		cmd = &SetID{
			Partition: record.PartitionID(r.Uvarint(math.MaxUint64)), At: readOffset(&r), ID: readEntryID(&r), Least: readEntryID(&r),
			Added: r.Varint(-1, math.MaxInt64), Deleted: readEntryID(&r),
		}
	case kindRecover:
		cmd = readRecover(&r)
	case kindStartAccounting:
		cmd = &StartAccounting{}
	case kindExclude:
		cmd = readExclude(&r)
	case kindSeal:
		cmd = readSeal(&r)
	default:
		r.Fail("command kind %d", kind)
	}
	if err := r.Close(); err != nil {
		return nil, fmt.Errorf("decoding a shard command: %w", err)
	}
	return cmd, nil
}

func readDefinition(r *codec.Reader, kind byte) Definition {
	d := Definition{
		Topic: ID(r.Uvarint(math.MaxUint64)), Revision: Revision(r.Uvarint(math.MaxUint64)), Dropped: r.Bool(),
	}
	if !d.Dropped {
		d.Settings = readSettings(r)
	}
	d.Partitions = make([]PartitionDefinition, r.Count(MaxPartitionsPerTopic, 2))
	for i := range d.Partitions {
		d.Partitions[i] = PartitionDefinition{
			ID: record.PartitionID(r.Uvarint(math.MaxUint64)), FirstEpoch: record.Epoch(r.Varint(0, math.MaxInt32)),
		}
		if kind == kindDefineResharded {
			d.Partitions[i].Generation = readGeneration(r)
		}
	}
	return d
}
