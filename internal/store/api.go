package store

import (
	"github.com/google/uuid"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store/cache"
	"github.com/polylog-mq/polylog/internal/store/checkpoint"
	"github.com/polylog-mq/polylog/internal/store/segment"
	"github.com/polylog-mq/polylog/internal/store/wal"
)

// Run locates consecutive records of a partition. In AddRuns, Run.Pos is relative to the
// entry's data; in Import.Add, it is relative to the bytes added.
type Run = segment.Run

// RunFlags describe the kind of records in a run.
type RunFlags = segment.RunFlags

// The flags of a run; see package segment.
const (
	Control       = segment.Control
	Transactional = segment.Transactional
	ExplicitIDs   = segment.ExplicitIDs
)

// AllPriorities is the priority argument that selects every priority of a partition.
const AllPriorities = checkpoint.AllPriorities

// Entry is an entry of a group's Raft log. Data is immutable once passed to Append or
// returned by Entries, and readers may retain it.
type Entry struct {
	Index record.Index
	Term  record.Term
	Kind  uint8 // Raft's entry type, not interpreted
	Data  []byte
	// Splices are parts of the entry's data that are held in other buffers; the WAL joins them
	// with Data. Neither may change until Append calls its done callback. After a successful
	// append, Splices is nil and Data is the assembled entry inside Chunk, which the caller
	// must release.
	Splices []Splice
	Chunk   *Chunk
}

// Splice is a part of an entry's data that is held in a separate buffer.
type Splice = wal.Splice

// Chunk is a reference-counted buffer of the log. Its recipient must release it.
type Chunk = cache.Chunk

// Spliced returns the size of data with its splices, in bytes.
func Spliced(data []byte, splices []Splice) int { return wal.Spliced(data, splices) }

// Size returns the bytes of the entry's data, splices included.
func (e *Entry) Size() int { return wal.Spliced(e.Data, e.Splices) }

// Whole returns the entry's data with its splices, as a copy.
func (e *Entry) Whole() []byte { return wal.Join(make([]byte, 0, e.Size()), e.Data, e.Splices) }

// HardState is the Raft state that a member must persist.
type HardState struct {
	Term   record.Term
	Vote   uint64 // Raft id of the member voted for
	Commit record.Index
}

// Append holds one group's additions to its log.
type Append struct {
	Group     record.ShardID
	HardState *HardState // nil if unchanged
	// Entries are consecutive. They replace any existing entries from the first index
	// on, which must be above the applied index.
	Entries []Entry
	// Sync makes Store.Append wait for durability before it calls its done callback. Otherwise
	// the callback waits only for the write.
	Sync bool
}

// Page is a page of a group's state; a nil Value deletes it.
type Page struct{ Key, Value []byte }

// GroupCut is one group's part of a checkpoint: the group's state after applying the entry at
// index Applied, and no later entry.
type GroupCut struct {
	Group   record.ShardID
	Applied record.Index
	Term    record.Term // term of the entry at Applied
	Conf    []byte      // the group's members at index Applied; opaque to the store
	// Pages holds the pages changed since the previous checkpoint. For Bootstrap it holds all
	// pages, and for Import.Commit none.
	Pages []Page
	// CompactTo is the last index that may be removed from the Raft log. It is at most Applied;
	// a lower value keeps entries for lagging followers.
	CompactTo record.Index
}

// Meta identifies the node and its cluster.
type Meta struct {
	Cluster uuid.UUID
	Node    record.NodeID
}

// HealthState says which operations the store can currently perform.
type HealthState uint8

const (
	// Healthy means that everything works.
	Healthy HealthState = iota
	// DiskWarn means that the disk is filling up.
	DiskWarn
	// DiskFull means that new records must be refused. There is still space for settling
	// messages, deletions, Raft hard states and checkpoints.
	DiskFull
	// Dead means that the store has failed and acknowledges no more writes.
	Dead
)

// Health describes the state of the store.
type Health struct {
	State HealthState
	Err   error // the cause when Dead
	// Free, Used and Total are the file system's bytes at the last check, or 0 if unknown. Total
	// includes the blocks that the file system reserves, which are neither free nor used.
	Free, Used, Total uint64
	// WarnBelow and FullBelow are the free space in bytes below which the disk counts as filling up, and as full.
	WarnBelow, FullBelow uint64
	// ResumeAt is the free space in bytes at which a full disk takes records again, or 0 if it is not
	// full. It includes the room for missing reserve files. It may be less than Free under a quota
	// that the file system does not report.
	ResumeAt uint64
	// Reusable is the part of Used that consists of empty WAL files ready for new records. It is
	// reported only for a small disk that is not full: a large disk has room beside these files.
	Reusable uint64
	// Room is how many bytes can safely be appended before the disk is full, or 0 if that is unknown.
	// It includes the WAL's spare files, which the file system counts as used.
	Room int64
	// Debt is the size of the files awaiting a rewrite, divided by the maximum allowed for that
	// size. At 1 or more, record appends must wait.
	Debt float64
	// Damaged counts the files that Store.Damage lists. FirstDamaged is the path of one of
	// those files. Unreadable is set if that file holds needed data that cannot be read.
	Damaged      int
	FirstDamaged string
	Unreadable   bool
}

// Found is a record that FindTime found.
type Found struct {
	Offset    record.Offset
	Timestamp int64 // milliseconds since the Unix epoch
	Epoch     record.Epoch
}
