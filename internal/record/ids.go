package record

import (
	"cmp"
	"math"
)

// ShardID names a Raft group: 0 is the metadata group, 1 and up are data
// shards. It is also the WAL's group number.
type ShardID uint32

// MetadataShard is the group that holds definitions: topics, slots, members.
const MetadataShard ShardID = 0

// NodeID is a member of the cluster and its Raft id. It is never 0 and never
// reused: a node that lost acknowledged state returns under a new one.
type NodeID uint64

// PartitionID is assigned by the metadata group and never reused, so an old
// command can never land in a recreated topic.
type PartitionID uint64

// The id of a hidden partition is hiddenBit, its shard, and a number of hiddenNumberBits bits.
const (
	hiddenBit        = 1 << 62
	hiddenNumberBits = 40
)

// HiddenPartition returns the id of the n-th hidden partition of a shard. A shard creates hidden
// partitions for jobs by itself, and the metadata group never assigns such an id.
func HiddenPartition(shard ShardID, n uint64) PartitionID {
	return PartitionID(hiddenBit | uint64(shard)<<hiddenNumberBits | n)
}

// Hidden reports whether the id came from HiddenPartition.
func (p PartitionID) Hidden() bool { return p&hiddenBit != 0 }

// HiddenParts returns the arguments of HiddenPartition.
func (p PartitionID) HiddenParts() (shard ShardID, n uint64) {
	return ShardID((p &^ hiddenBit) >> hiddenNumberBits), uint64(p) & (1<<hiddenNumberBits - 1)
}

// Index is a position in a group's Raft log; the first entry is 1.
type Index uint64

// Term is a Raft term.
type Term uint64

// Offset numbers a record of a partition, from 0.
type Offset int64

// Epoch is a partition's leader epoch as clients see it: the partition's base epoch plus the
// term of its Raft group.
type Epoch int32

// LogTime is a shard's leader-stamped, monotone time in milliseconds since the
// Unix epoch. State machines know no other time.
type LogTime int64

// EntryID is the two-part id (milliseconds, sequence) that a partition assigns to each record
// for protocols with time-based ids (Redis entries, Kinesis sequence numbers). It strictly
// increases within a partition and survives every rewrite. Client-chosen ids may use all 64
// bits of Time, so a negative Time sorts after the largest LogTime.
type EntryID struct {
	Time LogTime
	Seq  uint64
}

// Compare orders ids by time, then sequence.
func (e EntryID) Compare(o EntryID) int {
	return cmp.Or(cmp.Compare(uint64(e.Time), uint64(o.Time)), cmp.Compare(e.Seq, o.Seq))
}

// Next returns the id after e, e itself if there is none.
func (e EntryID) Next() EntryID {
	switch {
	case e.Seq < math.MaxUint64:
		return EntryID{e.Time, e.Seq + 1}
	case uint64(e.Time) < math.MaxUint64:
		return EntryID{Time: e.Time + 1}
	}
	return e
}

// TopicID is assigned by the metadata group, ascending and never reused. An unknown id below
// the next id to be assigned therefore belongs to a deleted topic.
type TopicID uint64
