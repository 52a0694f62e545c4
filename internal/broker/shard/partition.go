package shard

import (
	"errors"
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/tier"
	"github.com/polylog-mq/polylog/internal/state/topic"
	"github.com/polylog-mq/polylog/internal/store"
)

// Partition is the handle of one partition. It always stays valid; while the partition is
// deleted its operations fail with ErrUnknownPartition. All methods may be called from any
// goroutine, and take no lock. Replica has the partition's bounds and records.
type Partition struct {
	id     record.PartitionID
	number int32
	shard  *Shard

	// Values published by the shard's loop.
	highWatermark atomic.Int64
	lastStable    atomic.Int64
	logStart      atomic.Int64
	removedEnd    atomic.Int64
	size          atomic.Int64
	epochBase     atomic.Int32
	hasEpochBase  atomic.Bool // the replica or the leader has named epochBase
	epochs        atomicptr.Pointer[topic.Epochs]
	// settings is nil until this node has applied the partition's creation, and again after the
	// partition is dropped.
	settings atomicptr.Pointer[topic.Settings]
	dropped  atomic.Bool
	// trashCount is the highest topic.TrashCount that this node knows; see trash.go.
	trashCount atomic.Uint32
	// held is set while this node's replica has the partition. uncataloged is set once the catalog
	// has deleted it.
	held, uncataloged atomic.Bool

	// topic is the partition's topic, nil before any protocol has seen it.
	topic atomicptr.Pointer[Topic]
	// queue is the partition as a queue, nil before it is used as one.
	queue atomicptr.Pointer[Listener]
	// boundaries holds the offsets at which its Kinesis shards begin.
	boundaries atomicptr.Pointer[topic.Boundaries]
	// aborted are the transactions that read_committed consumers skip.
	aborted atomicptr.Pointer[[]topic.Aborted]
	// holes are the individually deleted records, nil if there never were any.
	holes atomicptr.Pointer[topic.Holes]
	gaps  gapIndex
	// tiered holds the result of Tiered, nil if it is empty.
	tiered atomicptr.Pointer[[]tier.Object]
	// compactedBelow is topic.Compaction.Below.
	compactedBelow atomic.Int64
	// txnOpen means that an open transaction has written to this partition.
	txnOpen atomic.Bool

	// written and fetched count bytes; see Traffic.
	written, fetched atomic.Int64
	// read counts the bytes read since the last TakeWork, and writtenTaken is what written was then.
	read         atomic.Uint64
	writtenTaken int64

	remote       remotePartition
	waiters      waitList
	txnProducers txnProducers

	// Only the shard's loop uses the remaining fields.

	state *topic.Partition
	// listener is notified of appends and trims; gate may refuse publishes. Both may be nil.
	listener Listener
	gate     Gate
	// trimmedAt is when this replica last saw the log start offset rise.
	trimmedAt record.LogTime
	// compacted is set if the store has compaction settings for the partition.
	compacted bool
	// limited is set on every replica if the partition is a queue with a length limit. Any
	// goroutine may read it.
	limited atomic.Bool
	// newestEpoch is the last of the published leader epochs.
	newestEpoch record.Epoch
	// chain links the appends of an entry under construction.
	chain struct{ first, last *appendProposal }
	// txnEnded means that the log entry being applied has ended a transaction in this
	// partition.
	txnEnded bool
	// addedBytes is how many bytes the entry that is being applied has added.
	addedBytes int
	touched    bool
}

// ID returns the id that the metadata group gave the partition.
func (p *Partition) ID() record.PartitionID { return p.id }

// Number returns the partition's number within its topic, from 0.
func (p *Partition) Number() int32 { return p.number }

// Shard returns the id of the Raft group that the partition belongs to.
func (p *Partition) Shard() record.ShardID { return p.shard.id }

// HighWatermark returns the offset after the last committed record.
func (p *Replica) HighWatermark() record.Offset { return record.Offset(p.highWatermark.Load()) }

// LastStable returns the last stable offset: the first offset of the oldest open transaction,
// or the high watermark if none is open. All readers except read_uncommitted consumers stop
// there.
func (p *Replica) LastStable() record.Offset { return record.Offset(p.lastStable.Load()) }

// CompactedBelow returns the offset below which this cluster's compaction may have removed records.
func (p *Replica) CompactedBelow() record.Offset { return record.Offset(p.compactedBelow.Load()) }

// InOpenTransaction reports whether an open transaction has written to the partition.
func (p *Replica) InOpenTransaction() bool { return p.txnOpen.Load() }

// Aborted appends to dst the aborted transactions that have records in [from, limit),
// where limit is at most LastStable. A read_committed consumer skips each one's
// records, from First to its producer's next marker.
func (p *Replica) Aborted(dst []topic.Aborted, from, limit record.Offset) []topic.Aborted {
	all := atomicptr.Load(&p.aborted)
	if all == nil {
		return dst
	}
	return topic.AbortedIn(dst, *all, from, limit)
}

func (p *Partition) watermark(stable bool) record.Offset {
	if stable {
		return p.LastReplica().LastStable()
	}
	return p.LastReplica().HighWatermark()
}

// LogStartOffset returns the first offset that is still kept.
func (p *Replica) LogStartOffset() record.Offset { return record.Offset(p.logStart.Load()) }

// RemovedEnd returns an offset, at most the log start offset, from which on no committed record was removed.
// The offsets between the two were transaction markers and aborted records.
func (p *Replica) RemovedEnd() record.Offset { return record.Offset(p.removedEnd.Load()) }

// Size returns the bytes of the batches that are kept.
func (p *Replica) Size() int64 { return p.size.Load() }

// Epoch returns the current leader epoch, or -1 until this node has learned the partition's
// definition and a term.
func (p *Partition) Epoch() record.Epoch {
	_, epoch := p.Leadership()
	return epoch
}

// Leadership returns Leader and Epoch atomically. A client that received the old leader with
// the new epoch would ignore later metadata about the new leader as outdated.
func (p *Partition) Leadership() (record.NodeID, record.Epoch) {
	l := atomicptr.Load(&p.shard.leadership)
	if atomicptr.Load(&p.settings) == nil || !p.hasEpochBase.Load() {
		return l.leader, -1
	}
	return l.leader, max(record.Epoch(p.epochBase.Load())+record.Epoch(l.term), -1)
}

// Replicas returns the nodes that vote in the partition's shard, ascending.
func (p *Partition) Replicas() []record.NodeID { return p.shard.Voters() }

// Leader returns the node that leads, 0 if none is known.
func (p *Partition) Leader() record.NodeID { return p.shard.Leader() }

// Settings returns the settings that appends are checked against, nil if the partition
// is not defined on this node. They are immutable; a later call may return new ones.
func (p *Partition) Settings() *topic.Settings {
	if s := atomicptr.Load(&p.settings); s != nil && uint32(s.TrashCount) == p.trashCount.Load() && !s.TrashCount.Trashed() {
		return s
	}
	return nil
}

// Result holds the batches that Read returns; see store.Result.
type Result = store.Result

// ReaderID identifies a consumer in Result.Reader; see store.ReaderID.
type ReaderID = store.ReaderID

// NewReaderID returns an id that is unique in this process.
func NewReaderID() ReaderID { return store.NewReaderID() }

// Read adds whole batches to dst until maxBytes are gathered. It starts with the batch that
// holds the offset "from", and stays below the offset "limit" (pass HighWatermark or
// LastStable). With minOne the first batch is added even if it exceeds maxBytes. Base offsets
// and leader epochs are those of the log. The first batch may begin below the requested offset.
//
// Read may read the disk: call it from a goroutine that may wait. For tiered records it also
// waits for the bucket, or returns ErrCold if dst.NoWait is set. dst.Release must be called once
// the buffers have been written out. Errors: ErrOffsetOutOfRange if the requested offset lies
// outside [LogStartOffset, HighWatermark], ErrUnknownPartition, ErrDamaged, ErrBucket, ErrStorage,
// and ErrMalformed for a batch that has deleted records.
func (p *Replica) Read(dst *Result, from, limit record.Offset, maxBytes int, minOne bool) error {
	if p.Partition().Settings() == nil {
		return topic.ErrUnknownPartition
	}
	// The high watermark is read first: the log start offset never passes it.
	high := p.HighWatermark()
	switch {
	case from < p.LogStartOffset() && !fault.On(fault.BelowLogStart) || from > high:
		return topic.ErrOffsetOutOfRange
	case from >= min(limit, high):
		dst.Next = from
		return nil
	}
	mark := dst.Mark()
	err := logReader{part: p.Partition()}.read(dst, from, min(limit, high), maxBytes, minOne)
	if err == nil {
		err = p.Partition().filterDeleted(dst, atomicptr.Load(&p.holes), mark, from)
	}
	return p.shard.readError(err)
}

// readError translates the store's read errors.
func (s *Shard) readError(err error) error {
	switch {
	case errors.Is(err, store.ErrOffsetOutOfRange):
		return topic.ErrOffsetOutOfRange
	case errors.Is(err, store.ErrNoPartition) && s.Remote(): // the replica was dropped during the read
		return errMoved
	case errors.Is(err, store.ErrNoPartition):
		return topic.ErrUnknownPartition
	case errors.Is(err, store.ErrClosed):
		return replica.ErrStopped
	}
	return s.node.Explain(err)
}

// TimeOffset is the result of a search by timestamp.
type TimeOffset struct {
	Offset    record.Offset // -1: no such record
	Timestamp int64         // ms since the Unix epoch, -1 if none
	Epoch     record.Epoch  // leader epoch of the record, -1 if none
}

// OffsetForTime returns the first record below limit whose timestamp is at
// least ts (ms). It may read the disk, wait for the bucket, and look into a batch.
func (p *Replica) OffsetForTime(ts int64, limit record.Offset) (TimeOffset, error) {
	return logReader{part: p.Partition()}.offsetForTime(ts, limit)
}

// TryOffsetForTime is OffsetForTime that returns ErrCold instead of waiting for the bucket.
func (p *Replica) TryOffsetForTime(ts int64, limit record.Offset) (TimeOffset, error) {
	return logReader{part: p.Partition(), noWait: true}.offsetForTime(ts, limit)
}

func (r logReader) offsetForTime(ts int64, limit record.Offset) (TimeOffset, error) {
	return r.part.LastReplica().find(limit, func(from, limit record.Offset) (store.Found, bool, error) { return r.findTime(from, limit, ts) })
}

// MaxTimestamp returns the record with the largest timestamp below limit
// (Kafka's ListOffsets -3). It may read the disk and wait for the bucket.
func (p *Replica) MaxTimestamp(limit record.Offset) (TimeOffset, error) {
	return p.find(limit, logReader{part: p.Partition()}.findMaxTime)
}

func (p *Replica) find(limit record.Offset, in func(from, limit record.Offset) (store.Found, bool, error)) (TimeOffset, error) {
	none := TimeOffset{Offset: -1, Timestamp: -1, Epoch: -1}
	if p.Partition().Settings() == nil {
		return none, topic.ErrUnknownPartition
	}
	limit = min(limit, p.HighWatermark())
	from := p.LogStartOffset()
	if from >= limit {
		return none, nil
	}
	f, ok, err := in(from, limit)
	if err != nil || !ok {
		return none, p.shard.readError(err)
	}
	return TimeOffset{Offset: f.Offset, Timestamp: f.Timestamp, Epoch: f.Epoch}, nil
}

// EpochEnd implements Kafka's OffsetForLeaderEpoch: it returns the largest leader epoch not
// above e that wrote records, and the offset after its last record. For the current epoch the
// offset is the high watermark. It returns (-1, -1) if e is negative or newer than the current
// epoch. If e is older than all remembered epochs, it returns e and the first known offset of a
// later epoch.
func (p *Replica) EpochEnd(e record.Epoch) (record.Epoch, record.Offset) {
	current, high := p.Partition().Epoch(), p.HighWatermark()
	if l := atomicptr.Load(&p.epochs); l != nil {
		return l.End(current, high, e)
	}
	return -1, -1
}

// EpochAt returns the leader epoch under which offset o was written, -1 if it
// is not kept or not remembered.
func (p *Replica) EpochAt(o record.Offset) record.Epoch {
	l := atomicptr.Load(&p.epochs)
	if l == nil || o < p.LogStartOffset() || o >= p.HighWatermark() {
		return -1
	}
	return l.At(o)
}

// RemovedEndSince returns Replica.RemovedEnd, and the log time at which the log start offset last rose. The time is 0 if
// that was before the replica's checkpoint or snapshot. Only the shard's loop may call it.
func (p *Partition) RemovedEndSince() (record.Offset, record.LogTime) {
	return p.state.RemovedEnd(), p.trimmedAt
}

// DeleteRecords raises the log start offset to the given offset (-1: the high watermark), and
// answers with the new log start offset. It fails with ErrOffsetOutOfRange if the given offset
// is above the high watermark.
func (p *Partition) DeleteRecords(client Client, before record.Offset, done func(logStart record.Offset, err error)) {
	p.deleteRecords(client, &topic.DeleteRecords{Partition: p.id, Before: before}, done)
}

// DeleteRecordsIgnoringPolicy is DeleteRecords, also for a topic that is only compacted.
func (p *Partition) DeleteRecordsIgnoringPolicy(client Client, before record.Offset, done func(logStart record.Offset, err error)) {
	p.deleteRecords(client, &topic.DeleteRecords{Partition: p.id, Before: before, IgnorePolicy: true}, done)
}

func (p *Partition) deleteRecords(client Client, c *topic.DeleteRecords, done func(logStart record.Offset, err error)) {
	p.shard.Member.Proposer().Propose(client, KindTopic, c.AppendTo(nil), func(result any, err error) {
		if err != nil {
			done(-1, err)
			return
		}
		done(result.(TopicResult).LogStart, nil)
	})
}

// Topic returns the partition's topic, nil before any protocol has seen it.
func (p *Partition) Topic() *Topic { return atomicptr.Load(&p.topic) }

// Deleted reports whether the partition is gone. It returns only if it is Trashed.
func (p *Partition) Deleted() bool { return p.dropped.Load() || p.inTrash() }

// Undefined reports whether this node has yet to apply the partition's creation or restore. A topic can
// be visible before that: after a restart, or where the shard lags behind the metadata. A remote
// partition is undefined until the catalog has logged that its shard has it.
func (p *Partition) Undefined() bool { return p.Settings() == nil && !p.Deleted() }

// Queue returns the partition as a queue, calling create on first use.
func (p *Partition) Queue(create func() Listener) Listener {
	if q := atomicptr.Load(&p.queue); q != nil {
		return *q
	}
	q := create()
	atomicptr.CompareAndSwap(&p.queue, nil, &q)
	return *atomicptr.Load(&p.queue)
}

// State returns the partition's state, or nil if this node has not applied the partition's
// creation or has dropped it. Only the shard's loop may call State, SetListener and SetGate.
func (p *Replica) State() *topic.Partition { return p.state }

// SetListener sets the Listener that is notified of appends and trims; nil removes it.
func (p *Partition) SetListener(f Listener) { p.listener = f }

// SetGate sets the Gate that may refuse publishes; nil removes it.
func (p *Partition) SetGate(g Gate) { p.gate = g }

// SetLimited says whether the partition is a queue with a length limit. Appends to such a
// partition pass its Gate and count with the size of their bodies.
func (p *Partition) SetLimited(is bool) { p.limited.Store(is) }

// Limited reports whether the partition is a queue with a length limit. A batch is accepted or
// refused whole, so independent messages must not share one. Any goroutine may call it.
func (p *Partition) Limited() bool { return p.limited.Load() }

// publish makes the partition's state visible after an entry or a restore. It
// is called on the shard's loop.
func (p *Partition) publish() {
	s := p.state
	p.logStart.Store(int64(s.LogStart())) // first, so that View notices a trim
	p.removedEnd.Store(int64(s.RemovedEnd()))
	p.publishAborted()
	if b := s.Boundaries(); b != atomicptr.Load(&p.boundaries) {
		atomicptr.Store(&p.boundaries, b)
	}
	if g := s.Gaps(); g != atomicptr.Load(&p.gaps.logged) {
		atomicptr.Store(&p.gaps.logged, g)
	}
	if open := s.LastStable() < s.HighWatermark(); open != p.txnOpen.Load() {
		p.txnOpen.Store(open)
	}
	p.size.Store(s.Bytes())
	p.highWatermark.Store(int64(visibleWatermark(s)))
	p.lastStable.Store(int64(visibleStable(s)))
}

// visibleWatermark returns the high watermark, or a wrong one under fault injection.
func visibleWatermark(s *topic.Partition) record.Offset {
	switch high := s.HighWatermark(); {
	case fault.On(fault.LowWatermark) && high > s.LogStart():
		return high - 1
	case fault.On(fault.HighWatermark) && high > s.LogStart():
		return high + 1
	default:
		return high
	}
}

// visibleStable returns the last stable offset, or a wrong one under fault injection.
func visibleStable(s *topic.Partition) record.Offset {
	stable := s.LastStable()
	if fault.On(fault.StableAhead) && stable < s.HighWatermark() {
		stable++
	}
	return stable
}

// publishAborted publishes the list of aborted transactions, which rarely changes. It runs
// before the last stable offset is published, so a reader that sees that offset beyond an
// aborted transaction also finds the transaction in the list.
func (p *Partition) publishAborted() {
	now := p.state.Aborted()
	was := atomicptr.Load(&p.aborted)
	if was == nil && len(now) == 0 || was != nil && len(*was) == len(now) && (len(now) == 0 || &now[0] == &(*was)[0]) {
		return
	}
	shown := now // a copy, so that only this path allocates
	atomicptr.Store(&p.aborted, &shown)
}

// publishEpochs publishes the leader epoch history, which changes rarely.
func (p *Partition) publishEpochs() {
	l := p.state.Epochs()
	atomicptr.Store(&p.epochs, &l)
	p.newestEpoch = -1
	if len(l) > 0 {
		p.newestEpoch = l[len(l)-1].Epoch
	}
}

// define makes the partition usable under its present settings.
func (p *Partition) define(s *topic.Partition) {
	if p.state != s { // created or restored
		p.gaps.lastMarker.Store(int64(s.LastMarker()))
	}
	p.state = s
	p.noteTrashCount(s.Settings().TrashCount)
	p.txnProducers.reset(s.Transactions())
	p.epochBase.Store(int32(s.Epoch(0)))
	p.hasEpochBase.Store(true)
	p.publish()
	p.publishEpochs()
	atomicptr.Store(&p.holes, s.Holes())
	p.held.Store(true)
	if !p.shard.Remote() || p.id.Hidden() { // otherwise the catalog's settings count, which may be newer
		p.showSettings()
	}
}

// showSettings publishes the replica's settings.
func (p *Partition) showSettings() {
	if !p.dropped.Load() {
		atomicptr.Store(&p.settings, p.state.Settings())
	}
}

// drop makes the partition unusable. It is called on the shard's loop.
func (p *Partition) drop() {
	p.state = nil
	p.held.Store(false)
	atomicptr.Store(&p.tiered, nil)
	p.markDeleted()
}

// markDeleted is the part of drop that any goroutine may call.
func (p *Partition) markDeleted() {
	atomicptr.Store(&p.settings, nil)
	p.dropped.Store(true)
	p.waiters.wakeAll()
}
