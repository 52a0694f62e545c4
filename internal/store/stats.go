package store

import "sync/atomic"

// Stats counts the store's work since Open. The counters only grow and may be read at any time.
type Stats struct {
	// Appends counts calls of Append, Appended the bytes that they wrote to the WAL, and
	// Flushes the group commits, each with one sync.
	Appends, Appended, Flushes atomic.Uint64
	// RecordBytes is the bytes of the records that AddRuns has made readable.
	RecordBytes atomic.Uint64
	// TailReads and FileReads are the bytes that Read served from memory and
	// from files.
	TailReads, FileReads atomic.Uint64
	// PiecesRead is the bytes loaded into the shared read cache.
	PiecesRead atomic.Uint64
	// IndexWritten, RewriteRead, RewriteWritten and CheckpointWritten are the bytes of
	// I/O in addition to the WAL's writes.
	IndexWritten, RewriteRead, RewriteWritten, CheckpointWritten atomic.Uint64
	// Checkpoints and Rewrites count completed checkpoints and rewrites; FilesFreed counts
	// freed files.
	Checkpoints, Rewrites, FilesFreed atomic.Uint64
	// Compactions counts completed compactions, Compacted the record bytes that they
	// removed.
	Compactions, Compacted atomic.Uint64
	// Settled is the bytes of settled records that rewrites have dropped.
	Settled atomic.Uint64
	// DamageFound counts the files in which damage was found. RepairFetched is the record bytes
	// that other members have sent for repairs, Scrubbed the bytes that the scrubber has read.
	DamageFound, RepairFetched, Scrubbed atomic.Uint64
	// LastScrub is when the scrubber last completed a pass, in ms since the Unix epoch; 0: not yet.
	LastScrub atomic.Int64
	// LastCompaction is when the last compaction finished, in ms since the Unix epoch; 0 if
	// none has. DirtyPermille is the largest share of uncompacted bytes in any compacted
	// partition at the last check, in thousandths.
	LastCompaction, DirtyPermille atomic.Int64
}

// Usage describes the store's current contents.
type Usage struct {
	// WALFiles and SegmentFiles are numbers of files, WALBytes, SegmentBytes
	// and IndexBytes their sizes.
	WALFiles, SegmentFiles             int
	WALBytes, SegmentBytes, IndexBytes int64
	// Wanted is the bytes of live records.
	Wanted int64
	// Tail is the bytes of entries in memory.
	Tail int64
	// Partitions is the number of partitions that the store indexes. A deleted one counts until the next checkpoint.
	Partitions int
}

// Stats returns the counters.
func (s *Store) Stats() *Stats {
	s.stats.Flushes.Store(s.wal.Steps())
	return &s.stats
}

// Usage returns the current usage; its cost grows with the number of files.
func (s *Store) Usage() Usage {
	var u Usage
	for _, f := range s.files.all() {
		u.Wanted += f.live.Load()
		f.mu.Lock()
		if f.index != nil {
			u.IndexBytes += f.index.Size
		}
		f.mu.Unlock()
		if f.level > 0 {
			u.SegmentFiles++
			u.SegmentBytes += f.info.DataLen
		}
	}
	u.WALFiles = s.wal.Space().Files
	u.WALBytes = int64(u.WALFiles) * s.o.WALFileSize
	for _, f := range s.wal.Sealed() {
		u.WALBytes += max(0, f.Length-s.o.WALFileSize) // oversized file for one large entry
	}
	u.Tail = s.cache.Usage().Chunks
	s.partitions.mu.RLock()
	u.Partitions = len(s.partitions.byID)
	s.partitions.mu.RUnlock()
	return u
}
