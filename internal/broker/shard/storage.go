package shard

import (
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store"
)

// Storage is the part of the open store that the broker uses; see store.Store for each method.
type Storage interface {
	AddRuns(g record.ShardID, i record.Index, runs []store.Run)
	SetLogStart(g record.ShardID, i record.Index, p record.PartitionID, priority uint8, o record.Offset)
	SetLocalStart(g record.ShardID, i record.Index, p record.PartitionID, o record.Offset)
	LogStart(p record.PartitionID) record.Offset
	LocalStart(p record.PartitionID) record.Offset
	LocalBytes(p record.PartitionID, from, limit record.Offset) int64
	SetCompaction(g record.ShardID, i record.Index, p record.PartitionID, c *store.Compaction)
	SetSettled(g record.ShardID, p record.PartitionID, by store.Settled)
	NoteSettled(bytes int64)
	SetEnd(p record.PartitionID, next record.Offset)
	DropPartition(g record.ShardID, i record.Index, p record.PartitionID)
	PagesBetween(g record.ShardID, from, to []byte, yield func(key, value []byte) error) error
	Read(dst *store.Result, p record.PartitionID, from, limit record.Offset, maxBytes int, minOne bool) error
	Hold(p record.PartitionID, from record.Offset) *store.Hold
	FindTime(p record.PartitionID, from, limit record.Offset, ts int64) (store.Found, bool, error)
	FindID(p record.PartitionID, from, limit record.Offset, id record.EntryID) (record.Offset, error)
	FindMarkers(p record.PartitionID, from, limit record.Offset) ([]record.Offset, error)
	FindMaxTime(p record.PartitionID, from, limit record.Offset) (store.Found, bool, error)
	Health() store.Health
	Format() uint32
	RaiseFormat(version uint32) error
}
