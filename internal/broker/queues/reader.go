package queues

import (
	"errors"
	"fmt"
	"math"
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/route"
	"github.com/polylog-mq/polylog/internal/state/topic"
	"github.com/polylog-mq/polylog/internal/store"
)

// Reader reads a queue's log, usually a stream's, record by record without consuming
// it. It skips control records and open or aborted transactions. Except for Leave, it
// is not safe for concurrent use.
type Reader struct {
	// NoWait, set by the caller, makes Fill return ErrCold instead of waiting for the bucket.
	NoWait bool

	q    *Queue
	log  *shard.Log // nil before the first Fill
	next record.Offset
	// recoveries is the partition's Recoveries when the reader was created.
	recoveries uint32
	// seen is the watermark that the last read was limited by.
	seen   record.Offset
	buffer readBuffer
	at     int // index in buffer.records
	left   atomic.Bool
	// browsing is set for Browse: the reader is not counted in statistics.
	browsing bool
	// undecided is set if the reader also takes the records of open transactions.
	undecided bool
	// oversizeTime is the Result.OversizeTime of the batch that FillWithin has last refused.
	oversizeTime record.LogTime
}

// Read returns a reader that starts at an offset, or at the log start offset if that is higher.
// The reader counts as a consumer of the queue until Leave or Close.
func (q *Queue) Read(from record.Offset) *Reader {
	q.readers.Add(1)
	r := &Reader{q: q, next: from, recoveries: q.part.Recoveries()}
	r.buffer.res.Reader = shard.NewReaderID()
	return r
}

// Browse is like Read, but counts neither as a consumer nor as deliveries, and does not enlarge the cache.
func (q *Queue) Browse(from record.Offset) *Reader {
	r := &Reader{q: q, next: from, recoveries: q.part.Recoveries(), browsing: true}
	r.buffer.res.Once = true
	r.left.Store(true)
	return r
}

// StartAt replaces the offset that was given to Read. Call it before the first Fill.
func (r *Reader) StartAt(from record.Offset) { r.next = from }

// Fill reads more records if Take has none left, and reports whether there are any now.
// If not, the reader has reached the end. It may read the disk and wait for the bucket. Errors:
// ErrUnknownQueue (it was deleted), ErrDamaged, ErrMalformed, ErrBucket, ErrStorage, ErrClosed, that of
// CheckRecoveries, and for a remote queue ErrUnavailable. At a remote queue, the end moves only while a
// Waiter waits for Interest or Skip.
func (r *Reader) Fill() (bool, error) {
	ok, _, err := r.FillWithin(math.MaxInt)
	return ok, err
}

// FillWithin is Fill that reads at most limit bytes, which must be positive. If the next
// batch is larger, it reads nothing and returns that batch's size.
func (r *Reader) FillWithin(limit int) (ok bool, oversize int, err error) {
	if r.log == nil {
		if r.log, err = r.q.part.Log(); err != nil {
			return false, 0, err
		}
	}
	for r.at == len(r.buffer.records) {
		list := r.buffer.records
		r.release()
		if r.q.Deleted() {
			return false, 0, route.ErrUnknownQueue
		}
		if err := r.q.part.CheckRecoveries(r.recoveries); err != nil {
			return false, 0, fmt.Errorf("reading %q: %w", r.q.Name(), err)
		}
		r.next = max(r.next, r.log.LogStartOffset())
		r.seen = r.log.LastStable()
		if r.undecided {
			r.seen = r.log.HighWatermark()
		}
		if r.next >= r.seen {
			r.buffer.size = 0
			return false, 0, nil
		}
		r.buffer.records, r.buffer.res.MaxBatch = list[:0], limit // reuse its memory
		size := min(max(2*r.buffer.size, minReadBytes), streamReadBytes, limit)
		l := readRequest{from: r.next, limit: r.seen, size: size, noWait: r.NoWait, log: r.log}
		err := l.readInto(&r.buffer, r.q)
		switch {
		case errors.Is(err, topic.ErrOffsetOutOfRange): // retention moved the log start offset
			continue
		case errors.Is(err, topic.ErrUnknownPartition):
			return false, 0, route.ErrUnknownQueue
		case err != nil:
			if !r.browsing && errors.Is(err, shard.ErrMalformed) {
				r.q.part.NoteRead(r.next, err)
			}
			return false, 0, fmt.Errorf("reading %q at offset %d: %w", r.q.Name(), r.next, err)
		case r.buffer.res.Oversize > 0:
			oversize, r.oversizeTime = r.buffer.res.Oversize, r.buffer.res.OversizeTime
			r.buffer.res.Release()
			return false, oversize, nil
		}
		r.buffer.size, r.next = size, r.buffer.next
	}
	return true, 0, nil
}

// Buffered returns about how many bytes the records of the latest Fill take, or 0 once Take
// has returned them all.
func (r *Reader) Buffered() int {
	if r.at == len(r.buffer.records) {
		return 0
	}
	decompressed := 0
	if r.buffer.arena != nil {
		for i := range r.buffer.records {
			decompressed += len(r.buffer.records[i].record.Value)
		}
	}
	return r.buffer.res.Size + decompressed
}

// DropBuffer releases the records of the latest Fill. The next Fill rereads the records that
// Take has not returned.
func (r *Reader) DropBuffer() {
	if r.at < len(r.buffer.records) {
		r.next = r.buffer.records[r.at].record.Offset
	}
	r.release()
}

// Take returns the next record that Fill has read, nil if there is none. The bytes are valid
// until the next Fill. Take never reads the disk.
func (r *Reader) Take() *record.Record {
	if r.at == len(r.buffer.records) {
		return nil
	}
	rec := &r.buffer.records[r.at].record
	r.at++
	if !r.browsing {
		r.q.part.NoteDelivered(rec, false)
	}
	return rec
}

// Appended returns the append time of the record last returned by Take, in ms since the Unix
// epoch.
func (r *Reader) Appended() int64 { return int64(r.buffer.records[r.at-1].time) }

// Interest returns the condition to wait for after Fill has found nothing.
func (r *Reader) Interest() shard.Interest {
	return shard.Interest{Partition: r.q.part, Seen: r.seen, Stable: true}
}

// Skip is like Interest, but ignores the records that are already in the log. It is for a
// reader that cannot take records now and waits only for other events.
func (r *Reader) Skip() shard.Interest {
	b, _ := r.q.part.LastBounds() // if they are unknown, the wait ends when they arrive
	r.seen = b.Stable
	return r.Interest()
}

// release releases the read buffers.
func (r *Reader) release() {
	if !r.browsing {
		r.q.stats.delivered.Add(int64(r.at))
	}
	r.at = 0
	r.buffer.release()
}

// Leave stops counting the reader as a consumer. Any goroutine may call it.
func (r *Reader) Leave() {
	if !r.left.Swap(true) {
		r.q.readers.Add(-1)
	}
}

// Close releases the reader's memory. Neither the reader nor its records may be used
// afterwards.
func (r *Reader) Close() {
	r.Leave()
	r.release()
}

// Last returns the offset of the last readable record below the offset given as end, or that
// offset itself if the log is empty. The given offset must not exceed the last stable offset.
// Last may read the disk, and returns ErrCold instead of waiting for the bucket.
func (q *Queue) Last(end record.Offset) (record.Offset, error) {
	log, err := q.part.Log()
	if err != nil {
		return 0, err
	}
	l := readRequest{from: max(log.LogStartOffset(), end-lastRecordScan), limit: end, size: streamReadBytes, noWait: true, log: log}
	if l.from >= end {
		return end, nil
	}
	var r readBuffer
	defer r.release()
	if err := l.readInto(&r, q); err != nil && !errors.Is(err, topic.ErrOffsetOutOfRange) && !errors.Is(err, shard.ErrMalformed) {
		return 0, fmt.Errorf("looking for the last record of %q: %w", q.Name(), err)
	}
	if n := len(r.records); n > 0 && r.next >= end {
		return r.records[n-1].record.Offset, nil
	}
	return max(log.LogStartOffset(), end-1), nil
}

// AppendTime returns when the first record at or after offset o was appended, in ms since the Unix epoch, or 0 if only
// markers and aborted or deleted records follow. A record of an open transaction counts. Lag in seconds is measured
// from this time, because producers can set any timestamp on a record. For a record that only the bucket has, the time
// is an estimate. AppendTime may read the disk, and has the errors of Fill.
func (q *Queue) AppendTime(o record.Offset) (int64, error) {
	p := q.part.Replica()
	if p == nil {
		x := &appendTimeQuery{queues: q.owner.all, id: q.ID(), offset: o}
		if err := x.queues.node.AwaitQuery(q.part.Shard(), x, shard.Recent); err != nil {
			return 0, err
		}
		return x.ms, nil
	}
	if ms, tiered := p.EstimateAppendTime(o); tiered {
		return ms, nil
	}
	r := q.Browse(o)
	r.NoWait, r.undecided = true, true
	defer r.Close()
	ms, _, err := r.nextTime()
	return ms, err
}

// nextTime returns the append time of the next record, if there is one. Monitoring calls it outside the memory budget,
// so it reads a large batch only if that is remote, or may be aborted or deleted.
func (r *Reader) nextTime() (ms int64, found bool, err error) {
	found, oversize, err := r.FillWithin(largeReadBytes)
	if oversize > 0 {
		if p := r.q.part.Replica(); p != nil && r.oversizeTime != 0 && !p.HidesRecords(r.next, r.seen) {
			return int64(r.oversizeTime), true, nil
		}
		found, err = r.Fill()
	}
	if !found {
		return 0, false, err
	}
	r.Take()
	return r.Appended(), true, nil
}

// BlockedBy reports whether a reader of committed records gets nothing at offset o because a transaction is open, and
// returns that transaction's producer id. It may read the disk, and has the errors of Fill.
func (q *Queue) BlockedBy(o record.Offset) (producer int64, blocked bool, _ error) {
	r := q.Browse(o)
	r.NoWait = true
	defer r.Close()
	if _, more, err := r.nextTime(); more || err != nil || o > r.seen || r.seen >= r.log.HighWatermark() {
		return 0, false, err
	}
	res := shard.Result{NoWait: true}
	defer res.Release()
	if _, err := r.log.Read(&res, r.seen, r.log.HighWatermark(), 1); err != nil {
		return 0, false, fmt.Errorf("reading %q at offset %d: %w", q.Name(), r.seen, err)
	}
	err := res.Walk(func(_ *store.Run, h *record.Header, _ []byte) error {
		producer, blocked = h.ProducerID, h.Transactional()
		return record.SkipRest
	})
	return producer, blocked, err
}
