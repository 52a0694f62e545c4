package checkpoint

import (
	"math"

	"github.com/google/uuid"

	"github.com/polylog-mq/polylog/internal/record"
)

// Meta identifies the node and its cluster.
type Meta struct {
	Cluster uuid.UUID
	Node    record.NodeID
}

// Group is a Raft group's checkpoint record.
type Group struct {
	ID      record.ShardID
	Applied record.Index
	Term    record.Term // term of the entry at index Applied
	Conf    []byte
	// Compacted is the last index removed from the log, CompactedTerm its term.
	Compacted     record.Index
	CompactedTerm record.Term
	// ResetFile and ResetOffset are the WAL position before which the group's frames are
	// ignored, because a snapshot replaced its log.
	ResetFile   uint64
	ResetOffset int64
}

// DroppedFile is the ResetFile of a group whose replica this node has dropped: all of its frames
// are ignored.
const DroppedFile = math.MaxInt64

// Dropped reports whether the record is all that is left of a replica.
func (g *Group) Dropped() bool { return g.ResetFile == DroppedFile }

// Page is a page of a group's state; a nil value deletes it.
type Page struct{ Key, Value []byte }

// GroupCut is one group's part of a checkpoint.
type GroupCut struct {
	Group
	// Pages are the changed pages. They must be empty if Staged is set.
	Pages []Page
	// Staged, if not nil, replaces all of the group's pages. Staged.Finish must have been
	// called.
	Staged Staged
}

// FileID names a data file: a WAL file (level 0) or a level 1 file.
type FileID struct {
	Level uint8
	Num   uint64
}

// File is a data file with its run index.
type File struct {
	FileID
	DataLen int64 // 0 for a WAL file
	DataCRC uint32
	// Gen is the run index's version, Digest its checksum.
	Gen    uint32
	Digest uint32
	// Final is set if the index holds all runs that the file will ever have.
	Final bool
	// Moved lists the indexed runs that compaction has moved or removed.
	Moved []Moved
}

// AllPriorities selects every priority of a partition, in the place of a single one.
const AllPriorities uint8 = 0xff

// Moved invalidates a file's runs of one partition and priority in [From, Below).
type Moved struct {
	Partition   record.PartitionID
	Priority    uint8 // AllPriorities for the whole partition
	From, Below record.Offset
}

// MovedBelow takes the first offset of a span in this file, and returns the span's first offset
// that f.Moved does not invalidate.
func (f *File) MovedBelow(p record.PartitionID, level uint8, first record.Offset) record.Offset {
	for i := range f.Moved {
		if m := &f.Moved[i]; m.Partition == p && (m.Priority == level || m.Priority == AllPriorities) && first >= m.From && first < m.Below {
			return m.Below
		}
	}
	return first
}

// LogStart is the log start offset of one priority of a partition.
type LogStart struct {
	Priority uint8 // AllPriorities for the whole partition
	Offset   record.Offset
}

// Partition is a partition's checkpoint record: its log start offsets, the offset below which
// this node has compacted it, and whether it was dropped.
type Partition struct {
	ID        record.PartitionID
	Dropped   bool
	LogStarts []LogStart
	Cleaned   record.Offset
	// LocalStart is the offset below which the records are only in object storage, or 0.
	LocalStart record.Offset
}

// State is a checkpoint without its pages.
type State struct {
	Meta       *Meta // nil before Bootstrap
	Groups     []Group
	Files      []File
	Partitions []Partition
	// WALFrom is the first WAL file that recovery reads.
	WALFrom uint64
	// NextSegment is greater than the number of every level 1 file.
	NextSegment uint64
	// End is a position up to which the WAL was durable.
	End End
}

// End is a position in the WAL.
type End struct {
	File   uint64
	Offset int64
}

// Cut holds the changes that one checkpoint commits atomically.
type Cut struct {
	Meta        *Meta
	Groups      []GroupCut
	Files       []File
	Removed     []FileID
	Partitions  []Partition
	Forgotten   []record.PartitionID // dropped partitions whose record can be deleted
	WALFrom     uint64
	NextSegment uint64
	End         End
}
