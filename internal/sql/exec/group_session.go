package exec

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/store"
)

// minTimerBucket is the least time that one bucket of timers covers, in ms.
const minTimerBucket = 10_000

var errTooManySessions = fmt.Errorf("one key has %d open sessions, so the row is left out: use a longer gap or a shorter GRACE PERIOD",
	maxOpenSessions)

// session is an open session window. Its ID is the sequence number of the row that created it.
type session struct{ start, end, id int64 }

// sessions is an aggregation over session windows.
//
// Each session has a timer at or before its end. A row that extends the session leaves the timer
// alone; when the timer is due too early, it is set again. So sessions close in the order of their
// ends and keys, and most rows change only the key's list and the session's group.
type sessions struct {
	*group
	gap, grace int64
	lists      sessionIndex
	groups     *store.Space // by session ID
	distinct   *store.Sets  // the arguments seen, by session ID and call
	// timers has an empty value by time, key and session ID, in the bucket of the time divided by width.
	timers *store.Buckets
	width  int64
	// Sessions that end before open have closed. No timer before fired is left.
	open, fired int64
	// closed has, in a persistent query, the first time that is beyond the gap of a key's closed sessions.
	closed keyTimes

	current          int64 // the ID of the session that a row is being added to
	idKey, timer, of []byte
}

func newSessions(g *group) *sessions {
	w, state := g.step.Window, g.c.state
	return &sessions{
		group: g, gap: w.Size, grace: w.Grace, width: max(addTime(w.Size, w.Grace)/bucketsPerGrace, minTimerBucket),
		lists:  sessionIndex{c: g.c, roots: state.Space(sessionsSpace)},
		groups: state.Space(groupsSpace), distinct: state.Sets(distinctSpace),
		timers: state.Buckets(timersSpace),
	}
}

// openAt returns the earliest end of a session that is still open at a watermark.
func (o *sessions) openAt(watermark int64) int64 {
	if watermark == endOfTime {
		return endOfTime
	}
	return watermark - addTime(o.gap, o.grace)
}

// groupKey returns the key of a session's group, which is valid until the next call.
func (o *sessions) groupKey(id int64) []byte {
	o.idKey = binary.AppendUvarint(o.idKey[:0], uint64(id))
	return o.idKey
}

// setOf returns the owner of the set of a DISTINCT call, which is valid until the next call.
func (o *sessions) setOf(id int64, call int) []byte {
	o.of = binary.AppendUvarint(binary.AppendUvarint(o.of[:0], uint64(id)), uint64(call))
	return o.of
}

func (o *sessions) process(_ int, b *batch) (taken int, err error) {
	for ; taken < len(b.rows) && (taken == 0 || !o.c.full()); taken++ {
		if row := b.rows[taken]; o.accepts(b, row) {
			o.add(b, row)
		}
	}
	return taken, nil
}

// add merges a row with the open sessions of its key that are within the gap: at most two.
func (o *sessions) add(b *batch, row int) {
	key, time, open := b.key[row], min(b.time[row], lastWindowEnd), o.openAt(b.watermark[row])
	o.lists.open(key)
	var buffer [2]session
	near, merged := o.lists.find(buffer[:0], max(time-o.gap, open), addTime(time, o.gap)), session{time, time, o.c.functions.Sequence}
	for _, s := range near {
		merged = session{min(merged.start, s.start), max(merged.end, s.end), s.id}
	}
	switch {
	case merged.end < open:
		o.c.countLate(Late, row, b.watermark[row])
		return
	case len(near) == 0 && o.lists.entriesFrom(open) >= maxOpenSessions:
		o.c.failed(errTooManySessions)
		return
	case len(near) == 2:
		merged.id = o.merge(near[0].id, near[1].id)
	default:
		before, _ := o.groups.Get(o.groupKey(merged.id))
		o.load(before)
	}
	if time-o.gap < open && (len(near) == 0 || time < near[0].start) { // it may belong to a session that has closed
		o.c.count(PartlyLate)
		if o.touchesClosed(key, time, open) {
			o.c.incidents[MissedSession]++
			o.c.noteLate(row, b.watermark[row])
		}
	}
	o.current = merged.id
	o.apply(b, row, +1, o)
	after, ok := o.encode()
	if !ok {
		return
	}
	if !o.step.Final {
		o.emitChange(key, near, merged, b.headers[row])
	}
	o.groups.Put(o.groupKey(merged.id), after)
	switch {
	case len(near) == 0:
		o.setTimer(key, merged)
	case len(near) == 2:
		o.forget(near[0].id+near[1].id-merged.id, math.MaxInt)
	case near[0] == merged:
		return
	}
	o.lists.replace(near, merged)
}

// touchesClosed reports whether a time is known to be within the gap of a closed session of the key whose list is open.
func (o *sessions) touchesClosed(key []byte, time, open int64) bool {
	var buffer [1]session
	first := o.lists.find(buffer[:0], max(time-o.gap, 0), time) // its timer may not have fired yet
	return len(first) > 0 && first[0].end < open || o.closed.hasPassed(key, time)
}

// emitChange emits the deletion of the sessions that the current one replaces, and then that one.
func (o *sessions) emitChange(key []byte, replaced []session, current session, headers record.Headers) {
	o.setKey(key)
	var before []byte
	for _, s := range replaced {
		stored, _ := o.groups.Get(o.groupKey(s.id))
		if s == current {
			before = stored
			continue
		}
		o.setWindow(s.start, s.end)
		o.emitDelete(stored, headers)
	}
	o.setWindow(current.start, current.end)
	o.emitPut(before, headers)
}

// merge makes the union of two sessions the current group, and returns the ID that it keeps: that
// of the session with more DISTINCT values, so that the fewer ones are moved.
func (o *sessions) merge(earlier, later int64) (kept int64) {
	surplus := 0
	for i := range o.calls {
		if o.calls[i].distinct {
			surplus += o.distinct.Len(o.setOf(later, i)) - o.distinct.Len(o.setOf(earlier, i))
		}
	}
	kept, dropped := earlier, later
	if surplus > 0 {
		kept, dropped = later, earlier
	}
	stored, _ := o.groups.Get(o.groupKey(earlier))
	o.load(stored)
	stored, _ = o.groups.Get(o.groupKey(later))
	o.time, stored = cutTime(stored)
	o.current = kept
	for i := range o.calls {
		var state []byte
		var err error
		call := &o.calls[i]
		state, stored = cutSized(stored)
		if !call.distinct {
			if call.state, err = call.Merge(&o.c.functions, call.state, state); err != nil {
				o.c.failed(err)
			}
			continue
		}
		if kept == later {
			call.state = append(call.state[:0], state...)
		}
		for position := range o.distinct.Len(o.setOf(dropped, i)) {
			if args, _, found := o.distinct.At(o.setOf(dropped, i), position); found && o.see(i, args, +1) {
				readValues(call.args, args)
				o.applyArgs(call, +1)
			}
		}
	}
	return kept
}

func (o *sessions) see(call int, args []byte, _ int) bool {
	set := o.setOf(o.current, call)
	_, found := o.distinct.Get(set, args)
	if !found {
		o.distinct.Put(set, args, nil)
	}
	return !found
}

// forget removes up to limit DISTINCT values of a session, and returns how many. If that is less
// than limit, it has removed the session's group too.
func (o *sessions) forget(id int64, limit int) (removed int) {
	for i := range o.calls {
		if !o.calls[i].distinct {
			continue
		}
		set := o.setOf(id, i)
		for n := o.distinct.Len(set); n > 0 && removed < limit; n, removed = n-1, removed+1 {
			args, _, _ := o.distinct.At(set, n-1)
			o.distinct.Remove(set, args)
		}
	}
	if removed < limit {
		o.groups.Delete(o.groupKey(id))
	}
	return removed
}

func (o *sessions) setTimer(key []byte, s session) {
	o.timer = store.AppendTime(append(store.AppendTime(o.timer[:0], s.end), key...), s.id)
	o.timers.Put(s.end/o.width, o.timer, nil)
}

func (o *sessions) advance(watermark int64) { o.open = o.openAt(watermark) }

func (o *sessions) resume() (more bool, err error) {
	for work := 0; o.fired < o.open; work++ {
		bucket, found := o.timers.First(0)
		if !found || bucket > o.open/o.width {
			break
		}
		var from [8]byte
		o.timers.Scan(bucket, store.AppendTime(from[:0], o.fired), func(timer, _ []byte) bool {
			time := store.ReadTime(timer)
			if time >= o.open {
				return false
			}
			o.fired = time
			more = work >= silentWork || work > 0 && o.c.full()
			if !more {
				removed, done := o.fire(timer)
				work, more = work+1+removed, !done
				if done {
					o.timers.Delete(bucket, timer)
				}
			}
			return !more
		})
		if more {
			return true, nil
		}
		if bucket == o.open/o.width {
			break
		}
		o.timers.Expire(bucket + 1)
	}
	o.fired = max(o.fired, o.open)
	return false, nil
}

// fire closes the session of a timer, unless it has been extended or merged into another. It
// returns the number of DISTINCT values that it removed, and false if it must be called again.
func (o *sessions) fire(timer []byte) (removed int, done bool) {
	time, key, id := store.ReadTime(timer), timer[8:len(timer)-8], store.ReadTime(timer[len(timer)-8:])
	stored, found := o.groups.Get(o.groupKey(id))
	if !found {
		return 0, true
	}
	if end, _ := cutTime(stored); min(end, lastWindowEnd) > time {
		o.setTimer(key, session{end: min(end, lastWindowEnd), id: id})
		return 0, true
	}
	o.load(stored)
	removed = o.forget(id, silentWork)
	if removed == silentWork {
		return removed, false
	}
	o.lists.open(key)
	var buffer [1]session
	closing := o.lists.find(buffer[:0], time, time)
	if len(closing) == 0 {
		return removed, true // the store has failed, and nothing will be committed
	}
	if o.step.Final {
		o.setKey(key)
		o.setWindow(closing[0].start, time)
		o.emitPut(nil, record.Headers{})
	}
	if o.c.plan.Sink != nil {
		o.closed.note(key, addTime(time, o.gap)+1)
	}
	o.lists.replace(closing)
	return removed, true
}

func (o *sessions) bufferBytes(free bool) int {
	return o.group.bufferBytes(free) + release(free, &o.timer) + o.lists.bufferBytes(free)
}

// dueAt implements waiter.
func (o *sessions) dueAt() int64 {
	if bucket, found := o.timers.First(0); found {
		return addTime(bucket*o.width, addTime(o.gap, o.grace))
	}
	return Never
}

// delay implements delayer: a final result has the timestamp of its session's end.
func (o *sessions) delay() int64 {
	if !o.step.Final {
		return 0
	}
	return addTime(o.gap, o.grace)
}
