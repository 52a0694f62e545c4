package checkpoint

import (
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
	Term    record.Term // of the entry Applied
	Conf    []byte
	// Compacted is the last index removed from the log, CompactedTerm its term.
	Compacted     record.Index
	CompactedTerm record.Term
	// ResetFile and ResetOffset are the WAL position before which frames of
	// the group do not count, since its log was replaced by a snapshot.
	ResetFile   uint64
	ResetOffset int64
}

// Page is a page of a group's state; a nil value deletes it.
type Page struct{ Key, Value []byte }

// GroupCut is a group's part of a cut.
type GroupCut struct {
	Group
	// Pages are those that have changed. A cut that has any must have nothing Staged.
	Pages []Page
	// Staged, if not nil, is finished and replaces all of the group's pages.
	Staged *Staged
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
	// Final says that the index holds all runs the file will ever have.
	Final bool
	// Moved lists the indexed runs that compaction has moved or removed.
	Moved []Moved
}

// Moved invalidates a file's runs of one partition and level in [From, Below).
type Moved struct {
	Partition   record.PartitionID
	Priority    uint8
	From, Below record.Offset
}

// MovedBelow returns the first valid offset of a span that starts at first.
func (f *File) MovedBelow(p record.PartitionID, level uint8, first record.Offset) record.Offset {
	for i := range f.Moved {
		if m := &f.Moved[i]; m.Partition == p && m.Priority == level && first >= m.From && first < m.Below {
			return m.Below
		}
	}
	return first
}

// LogStart is the first live offset of a partition's level.
type LogStart struct {
	Priority uint8 // AllPriorities for the whole partition
	Offset   record.Offset
}

// Partition is what a checkpoint says of a partition: its floors, below which
// offset it was compacted here, and whether it was dropped.
type Partition struct {
	ID        record.PartitionID
	Dropped   bool
	LogStarts []LogStart
	Cleaned   record.Offset
}

// State is a checkpoint without its pages.
type State struct {
	Meta       *Meta // nil before Bootstrap
	Groups     []Group
	Files      []File
	Partitions []Partition
	// WALFrom is the first WAL file that recovery reads.
	WALFrom uint64
	// NextSegment is a number above those of all level 1 files.
	NextSegment uint64
	// End is a position up to which the WAL was durable.
	End End
}

// End is a position in the WAL.
type End struct {
	File   uint64
	Offset int64
}

// Cut is what one batch changes.
type Cut struct {
	Meta        *Meta
	Groups      []GroupCut
	Files       []File
	Removed     []FileID
	Partitions  []Partition
	Forgotten   []record.PartitionID // tombstones that nothing needs any more
	WALFrom     uint64
	NextSegment uint64
	End         End
}
