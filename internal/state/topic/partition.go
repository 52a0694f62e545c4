package topic

import (
	"math"

	"github.com/polylog-mq/polylog/internal/lib/deadline"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/removal"
)

// Partition is one partition of a shard. It stays the same object from its
// definition to its drop; see Dropped.
type Partition struct {
	id        record.PartitionID
	topic     *shardTopic
	epochBase record.Epoch // leader epoch = epochBase + the shard's term
	dropped   bool

	start, next record.Offset  // the log holds the offsets [p.start, p.next)
	keep        record.Offset  // queues only: retention removes nothing at or above this offset
	keepFor     int64          // queues only: retention in ms of settled records; 0 disables it
	lastID      record.EntryID // of the last record ever appended
	epochs      Epochs
	txns        transactions

	bytes       int64 // of all segments
	active      segment
	sealed      []segment // oldest first
	firstSealed uint64    // number of sealed[0]; segments are numbered as they are sealed

	fencing *fencing // nil until the partition uses Kinesis generations

	compaction Compaction
	holes      *Holes // nil if no record was ever deleted individually
	marks      Marks
	gaps       *Gaps           // nil before the first Exclude
	copy       *copyState      // nil unless the partition is or was a mirror
	ledger     *removal.Ledger // nil if it is empty
	trailing   *trailingGaps   // nil until a transaction writes after StartAccounting
	deletion   *DeleteSealed   // nil unless the partition is sealed

	deadline.Place // in Partitions.due while it has a deadline

	due     record.LogTime // time of the next retention or compaction check, if queued
	touched uint32         // the value of Partitions.cut when last marked dirty

	wantSealed int // during a restore, the expected length of p.sealed
}

// segment is an offset range that retention removes as a whole, as in Kafka. It is purely
// logical and corresponds to no file.
type segment struct {
	base  record.Offset
	bytes int64
	// first is the timestamp of the first batch. segment.ms is measured from it.
	first int64
	// stamp is the segment's largest timestamp; retention.ms is measured from it. Log time is
	// used for batches without a timestamp.
	stamp int64
}

// Batch holds the fields of a record batch that Append needs.
type Batch struct {
	// Offsets is how many offsets the batch takes (LastOffsetDelta+1), at
	// least 1.
	Offsets int32
	// Size is the batch's length in bytes, at least 1.
	Size int32
	// MaxTimestamp is the batch's largest timestamp in ms, or -1 if it has none. For a batch
	// with LogAppendTime it is the log time.
	MaxTimestamp int64
	// ID, if not zero, is the entry id of the first record. It must be above LastID.
	ID record.EntryID
	// Fenced says that the producer named the partition's generation.
	Fenced bool
}

// Outcome is the offset, leader epoch and entry id assigned to a batch.
type Outcome struct {
	Base    record.Offset
	Epoch   record.Epoch
	FirstID record.EntryID // entry id of the first record; the others follow consecutively
}

// Append adds a batch to partition p, which must not be dropped, at the shard's term. It
// allocates nothing in the steady state and cannot fail: invalid batches are rejected earlier
// (Settings.CheckSize, Settings.CheckTimestamps, package dedup).
func (s *Partitions) Append(now record.LogTime, term record.Term, p *Partition, b Batch) Outcome {
	s.touch(p)
	s.noteProducer(now, p, b.Fenced)
	ts := b.MaxTimestamp
	if ts < 0 {
		ts = int64(now)
	}
	set := p.topic.settings
	sealed := p.active.bytes > 0 && p.full(set, ts, b)
	if sealed {
		s.roll(p)
	}
	if p.active.bytes == 0 {
		p.active = segment{base: p.next, first: ts, stamp: ts}
	}
	p.active.bytes += int64(b.Size)
	p.active.stamp = max(p.active.stamp, ts)
	p.bytes += int64(b.Size)

	v := Outcome{Base: p.next, Epoch: p.Epoch(term), FirstID: nextID(p.lastID, now, b.Offsets)}
	if b.ID != (record.EntryID{}) {
		v.FirstID = b.ID
	}
	p.next += record.Offset(b.Offsets)
	p.lastID = record.EntryID{Time: v.FirstID.Time, Seq: v.FirstID.Seq + uint64(b.Offsets) - 1}
	p.epochs = p.epochs.begin(v.Epoch, v.Base)
	if first := p.bytes == int64(b.Size); first || !p.Queued() || sealed && set.Compact || p.oversize(set) {
		s.schedule(now, p)
	}
	return v
}

// nextID returns the entry id for the first of a batch's n records. That is the log time with
// sequence 0, unless the log time has not passed the last id, which a client may have chosen;
// then it is the last id plus one.
func nextID(last record.EntryID, now record.LogTime, n int32) record.EntryID {
	switch {
	case uint64(now) > uint64(last.Time):
		return record.EntryID{Time: now}
	case last.Seq > math.MaxUint64-uint64(n) && uint64(last.Time) < math.MaxUint64:
		return record.EntryID{Time: last.Time + 1}
	}
	return record.EntryID{Time: last.Time, Seq: last.Seq + 1}
}

// full reports whether the active segment must close before batch b with
// timestamp ts: Kafka's rules for rolling (by size, by the timestamps' span,
// by the width of relative offsets).
func (p *Partition) full(set *Settings, ts int64, b Batch) bool {
	return p.active.bytes > int64(set.SegmentBytes)-int64(b.Size) ||
		ts-p.active.first > p.rollMs() ||
		p.next+record.Offset(b.Offsets)-1-p.active.base > math.MaxInt32
}

// rollMs returns the time span that a segment may cover. For a queue it is a quarter of the
// retention time, so that retention is precise.
func (p *Partition) rollMs() int64 {
	if p.keepFor > 0 {
		return max(p.keepFor/4, 1)
	}
	return p.topic.settings.rollMs()
}

// ID returns the partition's id.
func (p *Partition) ID() record.PartitionID { return p.id }

// Topic returns the number of the topic it belongs to.
func (p *Partition) Topic() ID { return p.topic.id }

// Settings returns the settings that the shard has applied. They are immutable; a Define
// replaces the pointer.
func (p *Partition) Settings() *Settings { return p.topic.settings }

// Dropped reports whether the partition has been dropped. It is then no part
// of the state any more.
func (p *Partition) Dropped() bool { return p.dropped }

// LogStart returns the first offset that is kept.
func (p *Partition) LogStart() record.Offset { return p.start }

// HighWatermark returns the offset after the last record.
func (p *Partition) HighWatermark() record.Offset { return p.next }

// LastID returns the id of the last record ever appended, zero if there was
// none.
func (p *Partition) LastID() record.EntryID { return p.lastID }

// Bytes returns the size of the segments that are kept, as their batches were
// appended.
func (p *Partition) Bytes() int64 { return p.bytes }

// Segments returns the number of segments that are kept.
func (p *Partition) Segments() int {
	if p.active.bytes > 0 {
		return len(p.sealed) + 1
	}
	return len(p.sealed)
}

// Epoch returns the partition's leader epoch for a term of its shard.
func (p *Partition) Epoch(term record.Term) record.Epoch {
	return p.epochBase + record.Epoch(term)
}

// Epochs returns the leader epochs that wrote the records that are kept. The
// result never changes: a new epoch, or retention, makes a new one.
func (p *Partition) Epochs() Epochs { return p.epochs }
