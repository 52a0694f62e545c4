package dispatch

import (
	"errors"
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/lease"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// ahead has what a queue's consumers want read from the disk beside the shard's
// loop: the piece that they wait for, and then readingsAhead of those behind it
// while it is delivered. One goroutine reads them one after the other: to start
// one takes as long as to read a piece. What is not said to be otherwise belongs to
// the loop.
type ahead struct {
	loading bool       // something is being read
	loaded  lease.Want // what for

	level   uint8
	ready   []*reading   // of the level, one behind the other
	waiting atomic.Int32 // how many are ready, or on their way to the loop; any goroutine
}

// has reports whether the next piece that is ready tells of a Want. Those before
// it are given up.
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

// readLater reads what a Want says outside the loop, unless it reads already.
func (d *dispatcher) readLater(w lease.Want, l loading) {
	if d.ahead.loading {
		return
	}
	if !w.Exact {
		d.ahead.forget()
	}
	d.startLoading(w, l, false)
}

// readOn has what follows a piece that is being delivered read, if that was read
// from the disk in its full size.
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
	if ahead && errors.Is(err, topic.ErrOffsetOutOfRange) { // records of other levels that are gone begin it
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

// take takes a piece that was read outside the loop, and goes on with it.
func (d *dispatcher) take(w lease.Want, r *reading, ahead bool, err error) {
	switch {
	case d.closed:
		r.forget()
		return
	case err != nil && !ahead:
		d.unreadable(w.From, err)
		return
	case err != nil: // who comes there is told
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

// loading says what is to be read of a partition. It can be carried out by any
// goroutine.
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
	if l.size == diskBytes { // whoever drains a queue wants what follows, too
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
