package dispatch

import (
	"errors"
	"fmt"
	"sort"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/lease"
	"github.com/polylog-mq/polylog/internal/store"
)

// reading is a piece of one level of a queue's log, as records.
type reading struct {
	res store.Result
	// [from, next) is what it covers; empty if nothing was read.
	from, next record.Offset
	records    []fetched
	size       int    // how much the next read takes
	arena      []byte // of records that were compressed
}

// fetched is a record of a reading.
type fetched struct {
	record record.Record
	time   record.LogTime // of its append
	level  uint8
}

// forget releases the buffers.
func (r *reading) forget() {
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
	if cap(list) > idleItems {
		return nil
	}
	clear(list)
	return list[:0]
}

// seek returns the first record at or above o; ok is false if o is outside the reading.
func (r *reading) seek(o record.Offset) (f *fetched, ok bool) {
	if o < r.from || o >= r.next {
		return nil, false
	}
	i := sort.Search(len(r.records), func(i int) bool { return r.records[i].record.Offset >= o })
	if i == len(r.records) {
		return nil, true
	}
	return &r.records[i], true
}

// keep retains a dispatcher's read buffers, for at most keptReadings dispatchers, so
// that fetching records one by one does not cause a read for each.
func (q *shardQueues) keep(d *dispatcher) {
	switch {
	case d.closed || d.Ready() == 0:
		d.forget()
	case !d.kept:
		d.kept = true
		if len(q.kept) == keptReadings {
			oldest := q.kept[0]
			q.kept = append(q.kept[:0], q.kept[1:]...)
			oldest.kept = false
			oldest.forget()
		}
		q.kept = append(q.kept, d)
	}
}

// forget releases the dispatcher's read buffers.
func (d *dispatcher) forget() {
	for i := range d.reads {
		d.reads[i].forget()
	}
	d.again.forget()
	d.ahead.forget()
}

// reading returns where the record of a Want is read.
func (d *dispatcher) reading(w lease.Want) *reading {
	if w.Exact {
		return &d.again
	}
	for len(d.reads) <= int(w.Level) {
		d.reads = append(d.reads, reading{})
	}
	return &d.reads[w.Level]
}

// find returns the record for w. It is nil if the dispatcher should try the next Want;
// ok is false if it must stop for now.
func (d *dispatcher) find(w lease.Want) (f *fetched, ok bool) {
	r := d.reading(w)
	f, known := r.seek(w.From)
	if !known {
		switch err := d.read(r, w); {
		case errors.Is(err, errLater):
			return nil, false
		case err != nil:
			d.unreadable(w.From, err)
			return nil, false
		}
		f, _ = r.seek(w.From)
	}
	alone := d.Levels() == 1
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

// errLater means that a background read is running and will resume the dispatcher.
var errLater = errors.New("the records are being read")

// read replaces r with the records from w.From on. Records not in memory are read in
// the background, so that the loop never waits for the disk.
func (d *dispatcher) read(r *reading, w lease.Want) error {
	if d.ahead.has(w) {
		d.handOver()
		r.forget()
		*r = *d.ahead.take()
		d.readOn(w, r)
		return nil
	}
	if d.ahead.loadingFor(w) {
		return errLater
	}
	d.handOver()
	// Sequential reads, even across other levels' records, double in size.
	size := min(max(2*r.size, readLeast), readBytes)
	if skipped := w.From - r.next; skipped < 0 || skipped > r.next-r.from {
		size = readLeast
	}
	l := loading{from: w.From, limit: w.Limit, size: size, one: d.Levels() > 1, level: w.Level, inMemory: true}
	if w.Exact { // the batch that holds the record may end beyond it
		l.limit, l.size = d.part.HighWatermark(), 1
	}
	r.forget()
	r.size = size
	err := l.into(r, d.queue)
	if errors.Is(err, store.ErrOnDisk) {
		l.inMemory = false
		if size == readBytes {
			l.size = diskBytes
		}
		d.readLater(w, l)
		return errLater
	}
	return err
}

// unreadable logs a read error that stalls the queue.
func (d *dispatcher) unreadable(o record.Offset, err error) {
	if !errors.Is(err, replica.ErrStopped) {
		d.q.log.Error("a queue cannot be read", "partition", d.part.ID(), "offset", o, "reason", err)
	}
}

// parse splits a reading's batches into records, skipping control records and aborted
// transactions.
func (r *reading) parse(p *shard.Partition) error {
	aborted := p.Aborted(nil, r.from, min(r.next, p.LastStable()))
	err := r.res.Walk(func(run *store.Run, h *record.Header, records []byte) error {
		if h.Control() || h.Transactional() && shard.IsAborted(aborted, h) {
			return nil
		}
		return h.Records(records, func(rec record.Record) error {
			if rec.Offset >= r.from {
				if h.Codec() != record.None {
					r.keep(&rec)
				}
				r.records = append(r.records, fetched{rec, run.LogTime, run.Level})
			}
			return nil
		})
	})
	if err != nil {
		return fmt.Errorf("%w: %w", store.ErrDamaged, err)
	}
	return nil
}

// keep copies a record whose bytes are only lent.
func (r *reading) keep(rec *record.Record) {
	rec.Key, rec.Value = r.copied(rec.Key), r.copied(rec.Value)
	headers := record.Headers{}
	for name, value := range rec.Headers.All() {
		headers.Add(string(name), r.copied(value))
	}
	rec.Headers = headers
}

func (r *reading) copied(b []byte) []byte {
	if b == nil {
		return nil
	}
	at := len(r.arena)
	if cap(r.arena)-at < len(b) {
		r.arena, at = make([]byte, 0, max(arenaBytes, len(b))), 0
	}
	r.arena = append(r.arena, b...)
	return r.arena[at:len(r.arena):len(r.arena)]
}
