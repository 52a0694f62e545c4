package dispatch

import (
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/route"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// Reader reads a queue's log, usually a stream's, record by record without consuming
// it. It skips control records and open or aborted transactions. Except for Leave, it
// is not safe for concurrent use.
type Reader struct {
	q    *Queue
	next record.Offset
	// seen is the watermark that the last reading was limited by.
	seen    record.Offset
	reading reading
	at      int // of reading.records
	left    atomic.Bool
	// looks is set for Browse: the reader is not counted in statistics.
	looks bool
}

// Read begins to read at an offset, below the floor at the floor. The reader counts
// as a consumer of the queue until Leave or Close.
func (q *Queue) Read(from record.Offset) *Reader {
	q.readers.Add(1)
	return &Reader{q: q, next: from}
}

// Browse is like Read, but counts neither as a consumer nor as deliveries.
func (q *Queue) Browse(from record.Offset) *Reader {
	r := &Reader{q: q, next: from, looks: true}
	r.left.Store(true)
	return r
}

// Fill reads on if Take has nothing left, and reports whether it has something now. If
// not, all that is readable was read. It may read the disk. ErrUnknownQueue (it was
// deleted), ErrDamaged, ErrStorage, ErrClosed.
func (r *Reader) Fill() (bool, error) {
	p := r.q.part
	for r.at == len(r.reading.records) {
		list := r.reading.records
		r.forget()
		if r.q.Deleted() {
			return false, route.ErrUnknownQueue
		}
		r.next = max(r.next, p.Floor())
		if r.seen = p.LastStable(); r.next >= r.seen {
			r.reading.size = 0
			return false, nil
		}
		r.reading.records = list[:0] // reuse its memory
		size := min(max(2*r.reading.size, readLeast), streamRead)
		l := loading{from: r.next, limit: r.seen, size: size}
		err := l.into(&r.reading, r.q)
		switch {
		case errors.Is(err, topic.ErrOffsetOutOfRange): // retention moved the floor
			continue
		case errors.Is(err, topic.ErrUnknownPartition):
			return false, route.ErrUnknownQueue
		case err != nil:
			return false, fmt.Errorf("reading %q at offset %d: %w", r.q.Name(), r.next, err)
		}
		r.reading.size, r.next = size, r.reading.next
	}
	return true, nil
}

// Take returns the next record that Fill has read, nil if there is none. It lends
// the bytes until the next Fill, and never reads the disk.
func (r *Reader) Take() *record.Record {
	if r.at == len(r.reading.records) {
		return nil
	}
	rec := &r.reading.records[r.at].record
	r.at++
	if !r.looks {
		r.q.part.NoteDelivered(rec, false)
	}
	return rec
}

// Appended returns when the record that Take has returned last was appended, in ms since
// the Unix epoch.
func (r *Reader) Appended() int64 { return int64(r.reading.records[r.at-1].time) }

// Interest says what to wait for when Fill has found nothing.
func (r *Reader) Interest() shard.Interest {
	return shard.Interest{Partition: r.q.part, Seen: r.seen, Stable: true}
}

// Skip is Interest from the log's current end, for a reader that waits only for events other
// than appends.
func (r *Reader) Skip() shard.Interest {
	r.seen = r.q.part.LastStable()
	return r.Interest()
}

// forget releases the read buffers.
func (r *Reader) forget() {
	if !r.looks {
		r.q.stats.delivered.Add(int64(r.at))
	}
	r.at = 0
	r.reading.forget()
}

// Leave stops counting the reader as a consumer. Any goroutine may call it.
func (r *Reader) Leave() {
	if !r.left.Swap(true) {
		r.q.readers.Add(-1)
	}
}

// Close gives up the reader's memory. Nothing of it may be used afterwards.
func (r *Reader) Close() {
	r.Leave()
	r.forget()
}

// Last returns the offset of the last record that can be read, the end of the log
// if there is none. It may read the disk.
func (q *Queue) Last() (record.Offset, error) {
	p := q.part
	end := p.LastStable()
	l := loading{from: max(p.Floor(), end-lastLooks), limit: end, size: streamRead}
	if l.from >= end {
		return end, nil
	}
	var r reading
	defer r.forget()
	if err := l.into(&r, q); err != nil && !errors.Is(err, topic.ErrOffsetOutOfRange) {
		return 0, fmt.Errorf("looking for the last record of %q: %w", q.Name(), err)
	}
	if n := len(r.records); n > 0 && r.next >= end {
		return r.records[n-1].record.Offset, nil
	}
	return max(p.Floor(), end-1), nil
}
