package job

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"sort"
	"sync"
	"unsafe"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/topic"
	"github.com/polylog-mq/polylog/internal/store"
)

// Input reads the committed records of a partition: a source in any shard, an inbox
// or a changelog. It leaves out transaction markers and the records of aborted transactions. Peek
// shows the next records, and Advance consumes them. The next commit records the offset up to
// which a source or inbox is consumed.
type Input struct {
	runner *runner
	// env is nil for a changelog, whose offset is not committed.
	env *Env
	// partition is nil for an inbox that has never had a record.
	partition *shard.Partition
	// foreign is nil for a partition of the home shard.
	foreign *foreignSource
	// sender is the sending task of an inbox, or notInbox.
	sender int32
	// The records below next are consumed. For an inbox, those below committed were in a commit.
	next, committed record.Offset
	flushEnd        record.Offset
	lost            int64
	// gapEnd is at or after the last offset for which a read has found no record, or 0 after TakeCompaction.
	gapEnd record.Offset
	// ignoresOutboxes is set by IgnoreOutboxes.
	ignoresOutboxes bool
	// free marks an input from Env.Read.
	free bool

	// records[head:] are the decoded records in [next, readTo). They point into data.
	records []record.Record
	head    int
	readTo  record.Offset

	// data holds the records of the loaded batches, which end at the offset loadedTo. The batches before
	// batches[decoding] are decoded, and cursor is the position in that one.
	data     []byte
	batches  []inputBatch
	loadedTo record.Offset
	decoding int
	cursor   record.Cursor
}

const notInbox = -1

// resultPool shares the results of reads, each of which has a buffer, among all inputs and outboxes.
var resultPool = sync.Pool{New: func() any { return new(shard.Result) }}

// newResult returns an empty result, which the caller passes to releaseResult.
func newResult(noWait bool) *shard.Result {
	result := resultPool.Get().(*shard.Result)
	result.NoWait = noWait
	return result
}

func releaseResult(result *shard.Result) {
	result.Release()
	resultPool.Put(result)
}

// DamagedTime is the timestamp of the empty record that a source shows in place of the malformed
// records of a batch. The broker stores a batch without decoding it, so a producer can cause this.
const DamagedTime = math.MinInt64

// inputBatch is a batch whose uncompressed records end at this position of Input.data.
type inputBatch struct {
	header record.Header
	end    int
	// firstID is the entry id at the batch's base offset.
	firstID record.EntryID
	// damaged means that the batch could not be decompressed.
	damaged bool
}

// Peek returns the next records that are not consumed, at most limit (at least 1), and perhaps
// fewer than there are. It returns no records and no error only if the input is consumed up to
// End. The records are read-only, and valid until the next Peek of this input or the end of the
// step. It may read the disk. After ErrNotYet another step is certain; Step must return any
// other error.
func (in *Input) Peek(limit int) ([]record.Record, error) {
	if in.env != nil && in.blocked() {
		return nil, ErrNotYet
	}
	if in.head == len(in.records) && in.partition != nil {
		if err := in.read(); err != nil {
			return nil, err
		}
	}
	return in.records[in.head:min(in.head+limit, len(in.records))], nil
}

// EntryID returns the entry id of the record at an offset, which the latest Peek must have returned.
func (in *Input) EntryID(offset record.Offset) record.EntryID {
	b := &in.batches[sort.Search(len(in.batches), func(i int) bool { return in.batches[i].header.BaseOffset > offset })-1]
	return record.EntryID{Time: b.firstID.Time, Seq: b.firstID.Seq + uint64(offset-b.header.BaseOffset)}
}

// IgnoreOutboxes keeps the input readable while the task's outboxes are full. Its records must cause no
// output. The task then gets a step for each commit, and whenever the input grows.
func (in *Input) IgnoreOutboxes() { in.ignoresOutboxes = true }

// blocked reports whether back-pressure keeps the task from reading the input in this step.
func (in *Input) blocked() bool { return in.env.blocked && !(in.ignoresOutboxes && in.env.hasMemory) }

// Advance consumes the first n records that Peek has returned in this step and that are not
// consumed yet. They stay valid as Peek says.
func (in *Input) Advance(n int) {
	if n == 0 {
		return
	}
	in.head += n
	if in.head == len(in.records) {
		in.moveTo(in.readTo)
	} else {
		in.moveTo(in.records[in.head].Offset)
	}
}

// Next returns the offset below which all records are consumed.
func (in *Input) Next() record.Offset { return in.next }

// Start returns the partition's log start offset.
func (in *Input) Start() record.Offset { return in.bounds().Start }

// End returns the offset up to which records can be read now: the last stable offset.
func (in *Input) End() record.Offset { return in.bounds().Stable }

// HighWatermark returns the end of the partition. It is above End while a transaction is open.
func (in *Input) HighWatermark() record.Offset { return in.bounds().High }

// RecoveredEnd is shard.Replica.RecoveredEnd for a partition of the home shard.
func (in *Input) RecoveredEnd(recoveries uint32) (end record.Offset, ok bool) {
	return in.partition.LastReplica().RecoveredEnd(recoveries)
}

func (in *Input) bounds() shard.Bounds {
	switch {
	case in.partition == nil:
		return shard.Bounds{}
	case in.foreign != nil:
		return in.foreign.boundsOf(in.partition)
	}
	p := in.partition.LastReplica()
	return shard.Bounds{Start: p.LogStartOffset(), Stable: p.LastStable(), High: p.HighWatermark()}
}

// Lost returns how many offsets Peek has skipped since the task was opened, because retention or
// a trim had removed them. For sources the runtime also commits the total, and reports it.
func (in *Input) Lost() int64 { return in.lost }

// TakeCompaction returns, for a source, the offset below which records may have replaced those that Peek has found missing
// since the last call, or 0. It also returns delete.retention.ms. Both are 0 if the topic is not compacted.
func (in *Input) TakeCompaction() (below record.Offset, tombstoneAge int64) {
	t := in.partition.Topic()
	below, in.gapEnd = in.gapEnd, 0
	if t == nil || !t.Settings.Compact {
		return 0, 0
	}
	if below > 0 && in.foreign == nil && in.partition.LastReplica().CompactedBelow() >= below {
		below = in.partition.LastReplica().CompactedBelow()
	} else if below > 0 { // a mirror has copied the gap, and does not know how far its source had compacted
		below = max(below, in.loadedTo-1)
	}
	return below, t.Settings.DeleteRetentionMs
}

// SeekTo makes a changelog or an input from Env.Read continue at an offset. It must not be called on a
// source or an inbox.
func (in *Input) SeekTo(offset record.Offset) {
	in.next, in.records, in.head, in.batches = offset, in.records[:0], 0, in.batches[:0]
}

func (in *Input) moveTo(offset record.Offset) {
	in.next = offset
	if in.env != nil && !in.free {
		in.env.touch()
	}
}

// read fills in.records with the records from in.next on.
func (in *Input) read() error {
	p, r := in.partition, in.runner
	if err := in.decode(); err != nil || len(in.records) > 0 {
		return err
	}
	if p.Undefined() {
		r.retrySoon()
		return ErrNotYet
	}
	if err := in.skipRemoved(); err != nil {
		return err
	}
	end := in.End()
	if in.next >= end {
		return nil
	}
	if err := in.load(end); err != nil {
		in.batches = in.batches[:0]
		return in.explain(err)
	}
	in.beginBatch(0)
	if err := in.decode(); err != nil {
		return err
	}
	switch {
	case len(in.records) > 0:
	case in.readTo <= in.next:
		r.retrySoon()
		return ErrNotYet
	default: // markers, aborted records or a gap
		in.moveTo(in.readTo)
		if in.next < end {
			r.again = true
			return ErrNotYet
		}
	}
	return nil
}

// skipRemoved moves the input to the log start offset if it is below it.
func (in *Input) skipRemoved() error {
	start := in.Start()
	if in.next >= start {
		return nil
	}
	if in.env != nil && in.sender != notInbox {
		return ErrReopen // only a later owner can have trimmed the inbox
	}
	lost := int64(start - in.next)
	if e := in.env; e != nil {
		e.commit.Lost += lost
		e.Report(fmt.Sprintf("offsets %d to %d of %s were deleted before they were read", in.next, start-1, in.name()))
	}
	in.lost += lost
	in.moveTo(start)
	return nil
}

// load copies the next visible batches below end into in.data, so that no memory of the store is
// held between steps.
func (in *Input) load(end record.Offset) error {
	if in.foreign != nil {
		return in.loadForeign(end)
	}
	result := newResult(true) // the worker also runs other tasks
	defer releaseResult(result)
	if err := in.partition.LastReplica().Read(result, in.next, end, readBytes, true); err != nil {
		return err
	}
	in.loadedTo = min(result.Next, end)
	return in.keep(result, in.partition.LastReplica().Aborted(nil, in.next, in.loadedTo))
}

// keep replaces in.data by the visible batches of a read that ends at in.loadedTo.
func (in *Input) keep(read *shard.Result, aborted []topic.Aborted) error {
	in.data, in.batches = withRoom(in.data[:0], read.Size), in.batches[:0]
	in.runner.memory.lastUse = in.runner.now
	expected := in.next
	err := read.Walk(func(run *store.Run, h *record.Header, records []byte) (err error) {
		if len(in.data) >= inflatedBytes {
			in.loadedTo = h.BaseOffset
			return record.SkipRest
		}
		if h.Count <= h.LastOffsetDelta {
			in.gapEnd = h.LastOffset()
		} else if h.BaseOffset > expected {
			in.gapEnd = h.BaseOffset
		}
		expected = h.LastOffset() + 1
		if h.Control() || h.Transactional() && shard.IsAborted(aborted, h) {
			return nil
		}
		b := inputBatch{header: *h, firstID: run.IDOf(h.BaseOffset)}
		in.data, err = b.header.Inflate(in.data, records)
		if err != nil && in.isSource() {
			b.damaged, err = true, nil
		}
		b.end = len(in.data)
		in.batches = append(in.batches, b)
		return err
	})
	if err == nil && in.loadedTo > expected {
		in.gapEnd = in.loadedTo
	}
	return err
}

// beginBatch moves the cursor to the start of a loaded batch, or past the last one.
func (in *Input) beginBatch(i int) {
	in.decoding, in.cursor = i, record.Cursor{}
	if i >= len(in.batches) || in.batches[i].damaged {
		return
	}
	b, start := &in.batches[i], 0
	if i > 0 {
		start = in.batches[i-1].end
	}
	var err error
	in.cursor, err = b.header.Cursor(in.data[start:b.end])
	b.damaged = err != nil
}

// decode replaces in.records by the next records of the loaded batches.
func (in *Input) decode() error {
	in.records, in.head, in.readTo = in.records[:0], 0, in.loadedTo
	var r record.Record
	for in.decoding < len(in.batches) {
		if n := len(in.records); n == readRecords {
			in.readTo = in.records[n-1].Offset + 1
			break
		}
		ok, err := in.cursor.Next(&r)
		if ok {
			if r.Offset >= in.next {
				in.records = append(in.records, r)
			}
			continue
		}
		if b := &in.batches[in.decoding]; b.damaged || err != nil {
			if !in.isSource() {
				in.records, in.batches = in.records[:0], in.batches[:0]
				return fmt.Errorf("reading %s after offset %d: %w", in.name(), in.next, cmp.Or(err, record.ErrInvalid))
			}
			in.addDamaged(b.header.LastOffset())
		}
		in.beginBatch(in.decoding + 1)
	}
	return nil
}

// addDamaged adds the record that stands for the malformed records of a batch, unless the batch's last
// offset was decoded.
func (in *Input) addDamaged(last record.Offset) {
	if n := len(in.records); last >= in.next && (n == 0 || in.records[n-1].Offset < last) {
		in.records = append(in.records, record.Record{Offset: last, Timestamp: DamagedTime})
	}
}

// explain translates the error of a read.
func (in *Input) explain(err error) error {
	switch {
	case in.partition.Deleted():
		return in.gone()
	case errors.Is(err, ErrNotYet): // the end of the fetch causes a turn
		return err
	case errors.Is(err, broker.ErrDamaged): // a replica may repair it
		if in.env != nil {
			in.env.Report(fmt.Sprintf("%s is damaged after offset %d, and the job waits for the repair", in.name(), in.next))
		}
	case errors.Is(err, broker.ErrBucket):
		if in.env != nil {
			in.env.Report(fmt.Sprintf("%s is in object storage from offset %d on, and the job waits until it can be read", in.name(), in.next))
		}
	case errors.Is(err, broker.ErrCold):
	case !isPassing(err):
		return fmt.Errorf("reading %s at offset %d: %w", in.name(), in.next, err)
	}
	in.runner.retrySoon()
	return ErrNotYet
}

// isPassing reports whether the error of a read says nothing about the records: the log start
// offset has just moved, the shard has moved or is unavailable, or this node is failing or closing.
func isPassing(err error) bool {
	return errors.Is(err, broker.ErrOffsetOutOfRange) || errors.Is(err, broker.ErrUnknownPartition) ||
		errors.Is(err, broker.ErrNotLeader) || errors.Is(err, broker.ErrStorage) || errors.Is(err, broker.ErrClosed)
}

func (in *Input) isSource() bool { return in.env != nil && in.sender == notInbox }

func (in *Input) name() string {
	if t := in.partition.Topic(); t != nil {
		return fmt.Sprintf("partition %d of %q", in.partition.Number(), t.Name)
	}
	return "a hidden partition of the job"
}

// bufferBytes is Task.Memory for the buffers of one input. Freed records are read again.
func (in *Input) bufferBytes(free bool) (n int) {
	if free {
		in.records, in.head, in.data, in.batches = nil, 0, nil, nil
		in.cursor = record.Cursor{}
	}
	if f := in.foreign; f != nil && f.fetched != nil {
		n = f.fetched.Size
	}
	return n + cap(in.data) + cap(in.records)*int(unsafe.Sizeof(record.Record{})) + cap(in.batches)*int(unsafe.Sizeof(inputBatch{}))
}
