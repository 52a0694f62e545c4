package segment

import (
	"fmt"

	"github.com/polylog-mq/polylog/internal/record"
)

// RunFlags describe the kind of records in a run.
type RunFlags uint8

const (
	// Control marks a run of transaction markers.
	Control RunFlags = 1 << iota
	// Transactional marks a run written within a transaction.
	Transactional
	// ExplicitIDs marks a run whose entry ids were chosen by the client and are stored in the
	// records themselves. FirstID is then valid for the first record only.
	ExplicitIDs
	// Shared marks a run whose body other partitions' runs point to as well.
	// The store sets it.
	Shared
)

// Run locates consecutive records of a partition: one or more adjacent whole batches.
// Their offsets start at Base; base offsets and epochs in the stored headers are
// ignored.
type Run struct {
	Partition record.PartitionID
	// Priority is the records' priority. All priorities of a partition share one offset
	// sequence.
	Priority uint8
	Flags    RunFlags
	Epoch    record.Epoch
	// Base and Last are the first and last offset, both within the run.
	Base, Last record.Offset
	// LogTime is when the run was appended, MaxTimestamp the largest timestamp
	// of its batches, both in milliseconds since the Unix epoch.
	LogTime      record.LogTime
	MaxTimestamp int64
	// FirstID is the entry id of the first record; each following record increments Seq.
	FirstID record.EntryID
	// Pos and Len locate the body, in bytes. In a run passed to the store, Pos is relative to
	// the data of its Raft entry. In a stored run, it is relative to the file.
	Pos, Len uint32
}

// IDOf returns the entry id of the run's record at an offset.
func (r *Run) IDOf(o record.Offset) record.EntryID {
	return record.EntryID{Time: r.FirstID.Time, Seq: r.FirstID.Seq + uint64(o-r.Base)}
}

// String shows the run in one line, for dumps and messages.
func (r *Run) String() string {
	return fmt.Sprintf("partition %d level %d offsets %d-%d epoch %d flags %04b log time %d largest time %d first id %d-%d at %d bytes %d",
		r.Partition, r.Priority, r.Base, r.Last, r.Epoch, r.Flags, r.LogTime, r.MaxTimestamp, r.FirstID.Time, r.FirstID.Seq, r.Pos, r.Len)
}

// AppendRuns encodes runs, which are sorted by offset within each priority, like a block of a run
// index.
func AppendRuns(dst []byte, runs []Run) []byte {
	prev := &Run{}
	for i := range runs {
		dst, prev = appendRun(dst, prev, &runs[i]), &runs[i]
	}
	return dst
}

// DecodeRuns is the inverse of AppendRuns. It reports whether b holds exactly n runs.
func DecodeRuns(b []byte, n int) ([]Run, bool) { return decodeRuns(nil, b, n) }
