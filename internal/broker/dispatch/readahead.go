package dispatch

import (
	"errors"
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/lease"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// ahead reads a queue's records from disk outside the shard's loop: the piece that
// consumers wait for, then up to readingsAhead more. One goroutine reads them in
// sequence, since starting one costs as much as a read. The loop owns the fields unless
// noted.
type ahead struct {
	loading bool       // a read is running
	loaded  lease.Want // the Want that it serves

	level   uint8
	ready   []*reading   // prefetched pieces of the level, in order
	waiting atomic.Int32 // how many are ready, or on their way to the loop; any goroutine
}

// has reports whether a prefetched piece covers w, and discards earlier pieces.
func (a *ahead) has(w lease.Want) bool {
	if w.Exact || a.level != w.Level {
		return false
	}
	for len(a.ready) > 0 && w.From >= a.ready[0].next {
		a.take().forget()
	}
	return len(a.ready) > 0 && w.From >= a.ready[0].from
}

// take takes the next piece.
func (a *ahead) take() *reading {
	r := a.ready[0]
	a.ready = append(a.ready[:0], a.ready[1:]...)
	a.waiting.Add(-1)
	return r
}

func (a *ahead) forget() {
	for len(a.ready) > 0 {
		a.take().forget()
	}
}

// loadingFor reports whether the record of a Want may be among what is being read.
func (a *ahead) loadingFor(w lease.Want) bool {
	return a.loading && a.loaded.Exact == w.Exact && a.loaded.Level == w.Level
}

// readLater starts a background read for w, unless one is running.
func (d *dispatcher) readLater(w lease.Want, l loading) {
	if d.ahead.loading {
		return
	}
	if !w.Exact {
		d.ahead.forget()
	}
	d.startLoading(w, l, false)
}

// readOn prefetches the piece after r, if r was a full-size disk read.
func (d *dispatcher) readOn(w lease.Want, r *reading) {
	if n := len(d.ahead.ready); n > 0 {
		r = d.ahead.ready[n-1]
	}
	if r.size == diskBytes && r.next < w.Limit && !d.ahead.loading && int(d.ahead.waiting.Load()) < readingsAhead {
		d.startLoading(w, loading{from: r.next, limit: w.Limit, size: diskBytes, one: d.Levels() > 1, level: w.Level}, true)
	}
}

func (d *dispatcher) startLoading(w lease.Want, l loading, ahead bool) {
	d.ahead.loading, d.ahead.loaded = true, w
	d.q.shard.Expect(1)
	d.q.shard.RunInBackground(func() {
		for more := true; more; ahead = true {
			more = d.load(w, &l, ahead)
		}
	})
}

// load reads one piece and hands it to the loop. It reports whether the next one is
// to be read, too. Any goroutine.
func (d *dispatcher) load(w lease.Want, l *loading, ahead bool) (more bool) {
	r := &reading{size: l.size}
	err := l.into(r, d.queue)
	if ahead && errors.Is(err, topic.ErrOffsetOutOfRange) { // the range starts with trimmed records of other levels
		l.from = d.part.Floor()
		err = l.into(r, d.queue)
	}
	if ahead && err == nil {
		d.ahead.waiting.Add(1)
	}
	l.from = r.next
	more = err == nil && l.size == diskBytes && l.from < l.limit && int(d.ahead.waiting.Load()) < readingsAhead
	d.q.shard.Post(func() {
		if !more {
			d.ahead.loading = false
			d.q.shard.Expect(-1)
		}
		d.take(w, r, ahead, err)
	})
	return more
}

// take accepts a piece from a background read and resumes the dispatcher.
func (d *dispatcher) take(w lease.Want, r *reading, ahead bool, err error) {
	switch {
	case d.closed:
		r.forget()
		return
	case err != nil && !ahead:
		d.unreadable(w.From, err)
		return
	case err != nil: // reported when the dispatcher reaches that offset
	case ahead:
		d.ahead.level = w.Level
		d.ahead.ready = append(d.ahead.ready, r)
	default:
		at := d.reading(w)
		at.forget()
		*at = *r
	}
	d.workNow()
}

// loading describes a read of a partition. Any goroutine may run it.
type loading struct {
	from, limit record.Offset
	size        int
	one         bool // of one level
	level       uint8
	inMemory    bool
}

// into reads what is wanted of a queue's partition.
func (l *loading) into(r *reading, q *Queue) error {
	r.res.Ahead = 0
	if l.size == diskBytes { // a backlog is being drained sequentially
		r.res.Ahead = drainAhead
	}
	r.res.Lasting, r.res.OneLevel, r.res.Level, r.res.InMemory = true, l.one, l.level, l.inMemory
	if err := q.of.shard.Read(&r.res, q.part, l.from, l.limit, l.size); err != nil {
		return err
	}
	r.from, r.next = l.from, max(r.res.Next, l.from)
	if r.next == l.from {
		r.next = max(l.limit, l.from+1) // there is nothing
		return nil
	}
	return r.parse(q.part)
}
