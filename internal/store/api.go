package store

import (
	"github.com/google/uuid"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store/cache"
	"github.com/polylog-mq/polylog/internal/store/segment"
	"github.com/polylog-mq/polylog/internal/store/wal"
)

// Run locates consecutive records of a partition. For AddRuns and Import.Add, Pos is
// relative to the entry's data or to the bytes added.
type Run = segment.Run

// RunFlags say what kind of records a run holds.
type RunFlags = segment.RunFlags

// The flags of a run; see package segment.
const (
	Control       = segment.Control
	Transactional = segment.Transactional
	ExplicitIDs   = segment.ExplicitIDs
)

// AllPriorities, passed as a priority, selects every priority of a partition.
const AllPriorities uint8 = 0xff

// Entry is an entry of a group's Raft log. Data is immutable once passed to Append or
// returned by Entries, and readers may retain it.
type Entry struct {
	Index record.Index
	Term  record.Term
	Kind  uint8 // Raft's entry type, not interpreted
	Data  []byte
	// Splices are parts of the data held in other buffers; the WAL assembles them. They
	// and Data must not change until Append's done is called. On success Data is then
	// the assembled entry inside Chunk, which the caller must release, and Splices is
	// nil.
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
	// Sync asks for durability before done is called. Without it done only
	// waits for the write.
	Sync bool
}

// Page is a page of a group's state; a nil Value deletes it.
type Page struct{ Key, Value []byte }

// GroupCut is one group's part of a checkpoint: its state after Applied and
// nothing later.
type GroupCut struct {
	Group   record.ShardID
	Applied record.Index
	Term    record.Term // term of the entry at Applied
	Conf    []byte      // the members as of Applied, not interpreted
	// Pages are those changed since the previous cut; all pages for Bootstrap, and
	// none for Import.Commit.
	Pages []Page
	// CompactTo is the last index that the Raft log may forget: at most
	// Applied, less to keep entries for followers that lag.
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
	// DiskFull means that new records must be refused; settles, deletes, hard
	// states and checkpoints still find room.
	DiskFull
	// Dead means that the store has failed and acknowledges no more writes.
	Dead
)

// Health describes the state of the store.
type Health struct {
	State HealthState
	Err   error // the cause when Dead
	// Free and Total are the file system's bytes at the last check; 0 if unknown.
	Free, Total uint64
	// FullBelow is the free space in bytes below which the disk counts as full.
	FullBelow uint64
	// Debt is the size of the files awaiting a rewrite, as a fraction of the limit. At 1
	// or more, record appends must wait.
	Debt float64
	// Damaged counts the files that Store.Damage lists. FirstDamaged is the path of one of them,
	// and Unreadable says that it holds data that is needed and cannot be read.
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
