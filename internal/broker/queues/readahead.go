package queues

import (
	"errors"
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/lease"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// readAhead reads a queue's records from disk outside the shard's loop: the buffer that
// consumers wait for, then up to buffersAhead more. One goroutine reads them in
// sequence, since starting one costs as much as a read. The loop owns the fields unless
// noted.
type readAhead struct {
	loading bool       // a read is running
	loaded  lease.Want // the Want that it serves

	priority uint8
	ready    []*readBuffer // prefetched buffers of that priority, in order
	waiting  atomic.Int32  // buffers ready or posted to the loop; read by any goroutine
}

// has reports whether a prefetched buffer covers w, and discards earlier buffers.
func (a *readAhead) has(w lease.Want) bool {
	if w.Exact || a.priority != w.Priority {
		return false
	}
	for len(a.ready) > 0 && w.From >= a.ready[0].next {
		a.pop().release()
	}
	return len(a.ready) > 0 && w.From >= a.ready[0].from
}

// pop takes the next buffer.
func (a *readAhead) pop() *readBuffer {
	r := a.ready[0]
	a.ready = append(a.ready[:0], a.ready[1:]...)
	a.waiting.Add(-1)
	return r
}

func (a *readAhead) release() {
	for len(a.ready) > 0 {
		a.pop().release()
	}
}

// loadingFor reports whether the running read may contain the record of a Want.
func (a *readAhead) loadingFor(w lease.Want) bool {
	return a.loading && a.loaded.Exact == w.Exact && a.loaded.Priority == w.Priority
}

// readInBackground starts a background read for w, unless one is running.
func (d *dispatcher) readInBackground(w lease.Want, l readRequest) {
	if d.readAhead.loading {
		return
	}
	if !w.Exact {
		d.readAhead.release()
	}
	d.startRead(w, l, false)
}

// prefetch reads the buffer after r, if r was a full-size disk read.
func (d *dispatcher) prefetch(w lease.Want, r *readBuffer) {
	if n := len(d.readAhead.ready); n > 0 {
		r = d.readAhead.ready[n-1]
	}
	if r.size == diskReadBytes && r.next < w.Limit && !d.readAhead.loading && int(d.readAhead.waiting.Load()) < buffersAhead {
		d.startRead(w, readRequest{
			from:        r.next,
			limit:       w.Limit,
			size:        diskReadBytes,
			onePriority: d.Priorities() > 1,
			priority:    w.Priority,
		}, true)
	}
}

func (d *dispatcher) startRead(w lease.Want, l readRequest, ahead bool) {
	d.readAhead.loading, d.readAhead.loaded = true, w
	d.q.shard.Expect(1)
	d.q.shard.RunRead(d.part, func() {
		for more := true; more; ahead = true {
			more = d.load(w, &l, ahead)
		}
	})
}

// errTooLargeAhead stops prefetching at a large batch, which is read only when it is needed.
var errTooLargeAhead = errors.New("the batch is too large to read ahead")

// load reads one buffer and passes it to the loop. It reports whether to read the next one too.
// Any goroutine may call it.
func (d *dispatcher) load(w lease.Want, l *readRequest, ahead bool) (more bool) {
	r := &readBuffer{size: l.size}
	if ahead {
		r.res.MaxBatch = largeReadBytes
	}
	err := l.readInto(r, d.queue)
	if ahead && errors.Is(err, topic.ErrOffsetOutOfRange) { // the range starts with trimmed records of other priorities
		l.from = d.part.LastReplica().LogStartOffset()
		err = l.readInto(r, d.queue)
	}
	r.res.MaxBatch = 0
	if r.res.Oversize > 0 {
		r.res.Release()
		err = errTooLargeAhead
	}
	if ahead && err == nil {
		d.readAhead.waiting.Add(1)
	}
	d.q.all.budget.BeforeCopy(r.res.Size) // the delivery copies the records
	l.from = r.next
	more = err == nil && l.size == diskReadBytes && l.from < l.limit && int(d.readAhead.waiting.Load()) < buffersAhead
	d.q.shard.Post(func() {
		if !more {
			d.readAhead.loading = false
			d.q.shard.Expect(-1)
		}
		d.onBackgroundRead(w, r, ahead, err)
	})
	return more
}

// onBackgroundRead accepts a buffer from a background read and resumes the dispatcher.
func (d *dispatcher) onBackgroundRead(w lease.Want, r *readBuffer, ahead bool, err error) {
	switch {
	case d.closed:
		r.release()
		return
	case err != nil && !ahead:
		d.readFailed(w.From, err)
		if !shard.IsUnreadable(err) {
			return // no request is answered, and only the timer may repeat the read
		}
	case err != nil: // reported when the dispatcher reaches that offset
	case ahead:
		d.readAhead.priority = w.Priority
		d.readAhead.ready = append(d.readAhead.ready, r)
	default:
		at := d.bufferFor(w)
		at.release()
		*at = *r
	}
	d.workNow()
}

// readRequest describes a read of a partition. Any goroutine may run it.
type readRequest struct {
	from, limit record.Offset
	size        int
	onePriority bool // read only records of one priority
	priority    uint8
	inMemory    bool
	noWait      bool // see store.Result.NoWait
	// wholeBatch also keeps the first batch's records below l.from, since requeued records come in any order.
	wholeBatch bool
	// log is set by the readers that also work on a remote queue.
	log *shard.Log
}

// readInto performs the read on a queue's partition.
func (l *readRequest) readInto(r *readBuffer, q *Queue) error {
	r.res.Ahead, r.res.NoWait = 0, l.noWait
	if l.size == diskReadBytes { // a backlog is being drained sequentially
		r.res.Ahead = drainAhead
	}
	r.res.Lasting, r.res.OnePriority, r.res.Priority, r.res.InMemory = true, l.onePriority, l.priority, l.inMemory
	aborted, err := l.readBatches(&r.res, q)
	if err != nil || r.res.Oversize > 0 {
		return err
	}
	r.from, r.next = l.from, max(r.res.Next, l.from)
	if r.next == l.from {
		r.next = max(l.limit, l.from+1) // no records in the range
		return nil
	}
	return r.parse(q.part, aborted, l.wholeBatch)
}

// readBatches adds the batches to res, and returns the aborted transactions among them.
func (l *readRequest) readBatches(res *shard.Result, q *Queue) ([]topic.Aborted, error) {
	p, err := q.part.Replica(), replica.ErrNotLeader
	if p != nil {
		err = q.owner.shard.Read(res, q.part, l.from, l.limit, l.size)
	}
	if err != nil && l.log != nil && isNotLeader(err) { // only a Reader's request has a log
		return l.log.Read(res, l.from, l.limit, l.size)
	} else if err != nil {
		return nil, err
	}
	return p.Aborted(nil, l.from, min(max(res.Next, l.from), p.LastStable())), nil
}
