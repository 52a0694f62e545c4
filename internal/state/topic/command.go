package topic

import "github.com/polylog-mq/polylog/internal/record"

// CatalogCommand is a command of the metadata group: *Bootstrap, *CreateTopic,
// *DeleteTopic, *AlterConfigs, *AlterQueue, *Annotate, *CreatePartitions, *Reshard,
// *AllocateProducerIDs, *Confirm, *ChangeMirror, *CopyDeclaration, *MarkTiered, *UnmarkTiered,
// *TrashTopic, *DeleteUnchanged, *RestoreTopic or *EraseTopic.
type CatalogCommand interface {
	// AppendTo appends the logged form, to be read by DecodeCatalogCommand.
	AppendTo(dst []byte) []byte
	catalog()
}

// Bootstrap is a cluster's first command: it names the data shards and distributes the slots
// over them. A second Bootstrap fails with ErrStale.
type Bootstrap struct {
	Shards []record.ShardID // ascending, without MetadataShard
}

// CreateTopic creates a topic. Errors: ErrInvalidName, ErrTopicExists, ErrInvalidPartitions,
// ErrInvalidConfig, ErrTooMany, ErrNotReady.
type CreateTopic struct {
	UUID       UUID
	Tenant     string
	Name       string
	Partitions int32
	Config     []Config // in any order, each name once
	// Lease, if not nil, makes the topic a queue: it has one partition, and any
	// name of up to MaxQueueNameLen bytes. See Topic.Lease.
	Lease []byte
	// Attributes become Topic.Attributes. If they are set and Lease is nil, the topic is a
	// stream, which has one partition and the naming rules of a queue.
	Attributes []byte
	// ProtocolAttributes are opaque data that only one protocol needs; see
	// Topic.ProtocolAttributes.
	ProtocolAttributes []byte
	// Affinity, unless it is "", places the topic in the same shard as all other topics with
	// this affinity.
	Affinity string
	// Distinct gives the topic an Alias if its Kafka name is taken.
	Distinct bool
	// Shards, if not empty, places partition i in Shards[i % len(Shards)], whatever the Affinity.
	Shards []record.ShardID
	// Mirror, if not zero, makes the topic a mirror.
	Mirror Mirror
	// Spread, if not empty, places the partitions, unless Affinity or Shards do.
	Spread Spread
}

// Annotate atomically replaces a topic's ProtocolAttributes. It also replaces the topic's Lease
// and Attributes if the command has non-nil values for them. Errors: ErrUnknownTopic, ErrStale
// if the topic has changed since the revision in Annotate.After, ErrInvalidConfig if Lease is
// given for a topic that is not a queue.
type Annotate struct {
	UUID               UUID
	After              Revision
	ProtocolAttributes []byte
	Lease, Attributes  []byte
}

// AlterQueue replaces a queue's lease set settings. Errors: ErrUnknownTopic, ErrInvalidConfig
// if the topic is not a queue.
type AlterQueue struct {
	UUID  UUID
	Lease []byte
}

// DeleteTopic deletes a topic and its data. Errors: ErrUnknownTopic.
type DeleteTopic struct{ UUID UUID }

// AlterConfigs changes settings of a topic, all or none. Errors: ErrUnknownTopic,
// ErrInvalidConfig.
type AlterConfigs struct {
	UUID UUID
	// Replace first drops every setting, as Kafka's old AlterConfigs does.
	Replace bool
	Changes []ConfigChange
}

// CreatePartitions raises a topic's partition count to Count. Errors: ErrUnknownTopic,
// ErrInvalidPartitions, ErrTooMany.
type CreatePartitions struct {
	UUID  UUID
	Count int32
	// Spread, if not empty, places the new partitions.
	Spread Spread
}

// AllocateProducerIDs takes a block of Count producer ids, which are never
// given again.
type AllocateProducerIDs struct{ Count int64 }

// Confirm records that a shard has applied every definition up to Revision, which is the
// shard's Partitions.Revision.
type Confirm struct {
	Shard    record.ShardID
	Revision Revision
}

// ShardCommand is a command of a data shard: *Define, *DeleteRecords, *SetID, *Exclude, *Recover or
// *StartAccounting.
type ShardCommand interface {
	// AppendTo appends the logged form, to be read by DecodeShardCommand.
	AppendTo(dst []byte) []byte
	shard()
}

// Define updates a shard's partition definitions from one catalog revision to a later one. It
// carries the latest state of every topic that changed in between and has partitions in the
// shard. It applies only if the shard is exactly at revision After, so a repeated, superseded
// or late Define changes nothing.
type Define struct {
	After    Revision
	Revision Revision
	Topics   []Definition
	// TermIsEpoch marks a command from an old log, written before leader epochs started at 0. A
	// partition that it creates uses the shard's term as its epoch.
	TermIsEpoch bool
}

// Definition is a topic as one shard needs it.
type Definition struct {
	Topic    ID
	Revision Revision
	// Dropped says that the partitions and their data are gone.
	Dropped  bool
	Settings *Settings // nil if Dropped
	// Partitions lists all of the topic's partitions in this shard.
	Partitions []PartitionDefinition
}

// PartitionDefinition is a partition as its shard needs it.
type PartitionDefinition struct {
	ID record.PartitionID
	// FirstEpoch is the lowest leader epoch that the partition may have from now on.
	FirstEpoch record.Epoch
	// Generation is the partition's current generation. If it is new to the shard, it starts at
	// the partition's log end.
	Generation Generation
}

// DeleteRecords raises a partition's log start offset to the offset in Before, or to the high
// watermark if Before is -1.
type DeleteRecords struct {
	Partition record.PartitionID
	Before    record.Offset
	// IgnorePolicy also deletes from a topic that is only compacted.
	IgnorePolicy bool
	// Gaps is the number of offsets right below Before that hold no committed record, as far as the proposer
	// knows; see Partition.RemovedEnd. Any value but 0 excludes IgnorePolicy.
	Gaps int64
}

// SetID sets a partition's last entry id, from which later ids continue. SetID.Least is the id
// of the log's last record. The command fails with ErrStale if the log end offset differs from
// SetID.At, or if SetID.ID is below SetID.Least.
type SetID struct {
	Partition record.PartitionID
	At        record.Offset
	ID, Least record.EntryID
	Added     int64          // total records ever added; -1: unchanged
	Deleted   record.EntryID // highest individually deleted id; zero: unchanged
}

func (*SetID) shard() {}

func (*Bootstrap) catalog()           {}
func (*CreateTopic) catalog()         {}
func (*AlterQueue) catalog()          {}
func (*Annotate) catalog()            {}
func (*DeleteTopic) catalog()         {}
func (*AlterConfigs) catalog()        {}
func (*CreatePartitions) catalog()    {}
func (*AllocateProducerIDs) catalog() {}
func (*Confirm) catalog()             {}
func (*Define) shard()                {}
func (*DeleteRecords) shard()         {}
