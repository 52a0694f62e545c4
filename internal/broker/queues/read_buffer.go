package queues

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sort"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/lease"
	"github.com/polylog-mq/polylog/internal/state/topic"
	"github.com/polylog-mq/polylog/internal/store"
)

// readBuffer holds the records of one priority from a range of a queue's log.
type readBuffer struct {
	res store.Result
	// The buffer covers the offsets [from, next), which is empty if nothing was read.
	from, next record.Offset
	records    []bufferedRecord
	size       int    // size of the next read, in bytes
	arena      []byte // memory for decompressed records
}

// bufferedRecord is a record in a readBuffer.
type bufferedRecord struct {
	record   record.Record
	time     record.LogTime // when it was appended
	priority uint8
}

// release releases the buffers.
func (r *readBuffer) release() {
	if r.next == r.from {
		return
	}
	r.res.Release()
	r.records, r.from, r.next = emptied(r.records), 0, 0
	r.arena = nil
}

// emptied clears a list for reuse, or drops it if it has grown large, since there may
// be many queues.
func emptied[T any](list []T) []T {
	if cap(list) > maxReusedCap {
		return nil
	}
	clear(list)
	return list[:0]
}

// seek returns the first record at or above o; ok is false if o is outside the buffer.
func (r *readBuffer) seek(o record.Offset) (f *bufferedRecord, ok bool) {
	if o < r.from || o >= r.next {
		return nil, false
	}
	i := sort.Search(len(r.records), func(i int) bool { return r.records[i].record.Offset >= o })
	if i == len(r.records) {
		return nil, true
	}
	return &r.records[i], true
}

// keepBuffers retains a dispatcher's read buffers, for at most maxBufferedQueues dispatchers, so
// that fetching records one by one does not cause a read for each.
func (q *shardQueues) keepBuffers(d *dispatcher) {
	switch {
	case d.closed || d.Ready() == 0:
		d.releaseBuffers()
	case !d.buffered:
		d.buffered = true
		if len(q.buffered) == maxBufferedQueues {
			oldest := q.buffered[0]
			q.buffered = append(q.buffered[:0], q.buffered[1:]...)
			oldest.buffered = false
			oldest.releaseBuffers()
		}
		q.buffered = append(q.buffered, d)
	}
}

// releaseBuffers releases the dispatcher's read buffers.
func (d *dispatcher) releaseBuffers() {
	for i := range d.reads {
		d.reads[i].release()
		d.reads[i].res.Release() // also after a failed read, since another queue gets the buffer
	}
	if d.reads != nil {
		d.q.spareReads, d.reads = d.reads, nil
	}
	if d.redelivery != nil {
		d.redelivery.release()
		d.redelivery = nil
	}
	for i := range d.earlier {
		d.earlier[i].release()
	}
	d.earlier = nil
	d.readAhead.release()
}

// releaseSpent releases a large read buffer once its last record, f, is delivered.
func (d *dispatcher) releaseSpent(w lease.Want, f *bufferedRecord) {
	if r := d.bufferToSearch(w); r.res.Size > largeReadBytes && len(r.records) > 0 && f == &r.records[len(r.records)-1] {
		d.flushDeliveries()
		r.release()
	}
}

// bufferFor returns the read buffer that serves a Want.
func (d *dispatcher) bufferFor(w lease.Want) *readBuffer {
	if w.Exact {
		if d.redelivery == nil {
			d.redelivery = new(readBuffer)
		}
		return d.redelivery
	}
	if d.reads == nil {
		d.reads, d.q.spareReads = d.q.spareReads, nil
	}
	for len(d.reads) <= int(w.Priority) {
		d.reads = append(d.reads, readBuffer{})
	}
	return &d.reads[w.Priority]
}

// bufferToSearch is bufferFor, but prefers another buffer that still holds a requeued record. Otherwise each
// return could parse its batch again.
func (d *dispatcher) bufferToSearch(w lease.Want) *readBuffer {
	if n := int(w.Priority); w.Exact && n < len(d.reads) && d.reads[n].has(w.From) {
		return &d.reads[n]
	}
	for i := 0; w.Exact && i < len(d.earlier); i++ {
		if d.earlier[i].has(w.From) {
			return &d.earlier[i]
		}
	}
	return d.bufferFor(w)
}

// has reports whether the buffer holds the record at o.
func (r *readBuffer) has(o record.Offset) bool {
	f, _ := r.seek(o)
	return f != nil && f.record.Offset == o
}

// keepRedelivery moves the contents of d.redelivery to d.earlier, which then releases its oldest buffers
// until it is within its limits. No unflushed delivery may refer to them.
func (d *dispatcher) keepRedelivery() {
	if len(d.redelivery.records) == 0 || d.redelivery.arena != nil { // the size of decompressed records is unknown
		return
	}
	d.earlier, *d.redelivery = append(d.earlier, *d.redelivery), readBuffer{}
	size := 0
	for i := range d.earlier {
		size += d.earlier[i].res.Size
	}
	for len(d.earlier) > maxEarlierBuffers || size > maxEarlierBytes {
		size -= d.earlier[0].res.Size
		d.earlier[0].release()
		d.earlier = slices.Delete(d.earlier, 0, 1)
	}
}

// find returns the record that w asks for. f is nil if the dispatcher should try the next Want;
// ok is false if the dispatcher must stop for now.
func (d *dispatcher) find(w lease.Want) (f *bufferedRecord, ok bool) {
	r := d.bufferToSearch(w)
	f, known := r.seek(w.From)
	if !known {
		if d.recentFailure(w.From) != nil {
			d.retryPending(rereadDelay)
			return nil, false
		}
		switch err := d.read(r, w); {
		case errors.Is(err, errReadPending):
			return nil, false
		case err != nil:
			d.readFailed(w.From, err)
			return nil, false
		}
		f, _ = r.seek(w.From)
	}
	alone := d.Priorities() == 1
	switch {
	case f == nil:
		d.Pass(w, min(r.next, w.Limit), alone)
	case f.record.Offset != w.From:
		d.Pass(w, min(f.record.Offset, w.Limit), alone)
		return nil, true
	case d.Blocked(w, d.found(f)):
		return nil, true
	}
	return f, true
}

// errReadPending means that a background read is running and will resume the dispatcher.
var errReadPending = errors.New("the records are being read")

// read replaces r with the records from w.From on. Records not in memory are read in
// the background, so that the loop never waits for the disk.
func (d *dispatcher) read(r *readBuffer, w lease.Want) error {
	if d.readAhead.has(w) {
		d.flushDeliveries()
		r.release()
		*r = *d.readAhead.pop()
		d.prefetch(w, r)
		return nil
	}
	if d.readAhead.loadingFor(w) {
		return errReadPending
	}
	d.flushDeliveries()
	// Sequential reads double in size, even if they skip records of other priorities.
	size := min(max(2*r.size, minReadBytes), maxReadBytes)
	if skipped := w.From - r.next; skipped < 0 || skipped > r.next-r.from {
		size = minReadBytes
	}
	l := readRequest{from: w.From, limit: w.Limit, size: size, onePriority: d.Priorities() > 1, priority: w.Priority, inMemory: true}
	if w.Exact { // the batch that holds the record may end beyond it
		l.limit, l.size, l.wholeBatch = d.part.LastReplica().HighWatermark(), 1, true
		d.keepRedelivery()
	}
	r.release()
	r.size = size
	err := l.readInto(r, d.queue)
	if errors.Is(err, store.ErrOnDisk) {
		l.inMemory = false
		if size == maxReadBytes {
			l.size = diskReadBytes
		}
		d.readInBackground(w, l)
		return errReadPending
	}
	return err
}

// parse splits a buffer's batches into records, skipping control records and aborted
// transactions. The buffer ends before a malformed batch, so that only a read of that batch fails.
// After an error the buffer is empty, because a reader takes offsets without a record for gaps.
// With wholeBatch, the buffer is extended back to the start of its first batch.
func (r *readBuffer) parse(p *shard.Partition, aborted []topic.Aborted, wholeBatch bool) error {
	var malformed error
	err := r.res.Walk(func(run *store.Run, h *record.Header, records []byte) error {
		if h.Control() || h.Transactional() && shard.IsAborted(aborted, h) {
			return nil
		}
		if wholeBatch {
			r.from = min(r.from, h.BaseOffset)
		}
		before := len(r.records)
		err := h.Records(records, func(rec record.Record) error {
			if rec.Offset >= r.from {
				if h.Codec() != record.None {
					r.copyRecord(&rec)
				}
				r.records = append(r.records, bufferedRecord{rec, run.LogTime, run.Priority})
			}
			return nil
		})
		switch {
		case err == nil:
			return nil
		case h.BaseOffset > r.from:
			clear(r.records[before:])
			r.records, r.next = r.records[:before], h.BaseOffset
		default:
			malformed = p.Malformed(h, err)
		}
		return record.SkipRest
	})
	if err != nil {
		err = fmt.Errorf("%w: %w", store.ErrDamaged, err)
	}
	if err = cmp.Or(err, malformed); err != nil {
		r.release()
	}
	return err
}

// copyRecord copies a record's temporary bytes into the buffer's arena.
func (r *readBuffer) copyRecord(rec *record.Record) {
	rec.Key, rec.Value = r.copied(rec.Key), r.copied(rec.Value)
	headers := record.Headers{}
	for name, value := range rec.Headers.All() {
		headers.Add(string(name), r.copied(value))
	}
	rec.Headers = headers
}

func (r *readBuffer) copied(b []byte) []byte {
	if b == nil {
		return nil
	}
	at := len(r.arena)
	if cap(r.arena)-at < len(b) || r.arena == nil { // slicing a nil arena would turn an empty value into null
		r.arena, at = make([]byte, 0, max(arenaBytes, len(b))), 0
	}
	r.arena = append(r.arena, b...)
	return r.arena[at:len(r.arena):len(r.arena)]
}
