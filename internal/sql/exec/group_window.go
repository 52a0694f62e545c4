package exec

import (
	"encoding/binary"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/store"
)

const (
	// lastWindowEnd is the highest end of a window. Later ends are cut to it, so that they close too.
	lastWindowEnd = endOfTime - 1
	// bucketsPerGrace is the number of buckets over which the windows that are in their grace
	// period are spread. More buckets would free state sooner, but each takes memory.
	bucketsPerGrace = 16
)

// addTime adds two durations or times that are not negative, without overflow.
func addTime(a, b int64) int64 { return a + min(b, lastWindowEnd-a) }

// windows is an aggregation over tumbling or hopping windows.
//
// A group is in the bucket of its window's end, under its key and the window's start. Nothing is
// deleted: buckets expire once all their windows have closed. With EMIT FINAL each end has its own
// bucket, which is emitted in the order of its keys before it expires.
type windows struct {
	*group
	window   *plan.Window
	groups   *store.Buckets
	distinct *store.Buckets // an empty value by call, group key, window start and arguments
	// closing holds, under the empty key, the next key to emit from the first bucket.
	closing *store.Space
	width   int64 // a window's bucket is its end divided by this
	// bySender is set if a row's own sender can make it late.
	bySender bool
	// closed is the end up to which windows have closed.
	closed int64
	// emitted counts the final results of the current call of resume.
	emitted int

	bucket                int64
	groupKey, distinctKey []byte
}

func newWindows(g *group) *windows {
	state, mode := g.c.state, g.c.plan.Mode
	o := &windows{
		group: g, window: g.step.Window, width: 1, closed: noTime,
		groups: state.Buckets(groupsSpace), distinct: state.Buckets(distinctSpace), closing: state.Space(closingSpace),
		bySender: g.step.OnSource && (mode == plan.Persistent || mode == plan.Push),
	}
	if !g.step.Final {
		o.width = max(o.window.Grace/bucketsPerGrace, 1)
	}
	return o
}

// closedAt returns the end up to which windows have closed at a watermark.
func (o *windows) closedAt(watermark int64) int64 {
	if watermark == endOfTime {
		return lastWindowEnd
	}
	return watermark - o.window.Grace
}

func (o *windows) process(_ int, b *batch) (taken int, err error) {
	size, advance, updates := o.window.Size, o.window.Advance, 0
	for taken < len(b.rows) && (taken == 0 || !o.c.full() && updates < silentWork) {
		row := b.rows[taken]
		if taken++; !o.accepts(b, row) {
			continue
		}
		watermark := b.watermark[row]
		if o.bySender {
			watermark = max(watermark, b.senderTime[row])
		}
		time, closed, before := b.time[row], o.closedAt(watermark), updates
		o.setKey(b.key[row])
		last := time - time%advance
		total := min(last, size-1-time%advance)/advance + 1
		for n := total - 1; n >= 0; n-- {
			if start := last - n*advance; addTime(start, size) > closed {
				o.update(b, row, start)
				updates++
			}
		}
		if updates == before {
			o.c.count(Late)
		} else if int64(updates-before) < total {
			o.c.count(PartlyLate)
		}
	}
	return taken, nil
}

// update adds a row to its group in one window.
func (o *windows) update(b *batch, row int, start int64) {
	end := addTime(start, o.window.Size)
	o.bucket, o.groupKey = end/o.width, binary.AppendUvarint(append(o.groupKey[:0], b.key[row]...), uint64(start))
	before, _ := o.groups.Get(o.bucket, o.groupKey)
	o.load(before)
	o.apply(b, row, +1, o)
	after, ok := o.encode()
	if !ok {
		return
	}
	if !o.step.Final {
		o.setWindow(start, end)
		o.emitPut(before, b.headers[row])
	}
	o.groups.Put(o.bucket, o.groupKey, after)
}

func (o *windows) see(call int, args []byte, _ int) bool {
	o.distinctKey = append(append(binary.AppendUvarint(o.distinctKey[:0], uint64(call)), o.groupKey...), args...)
	_, found := o.distinct.Get(o.bucket, o.distinctKey)
	if !found {
		o.distinct.Put(o.bucket, o.distinctKey, nil)
	}
	return !found
}

func (o *windows) advance(watermark int64) { o.closed = o.closedAt(watermark) }

func (o *windows) resume() (more bool, err error) {
	for o.emitted = 0; o.step.Final; {
		end, found := o.groups.First(0)
		if !found || end > o.closed {
			break
		}
		if !o.emitBucket(end) {
			return true, nil
		}
		o.expire(end + 1)
	}
	o.expire((o.closed + 1) / o.width)
	return false, nil
}

func (o *windows) expire(before int64) {
	o.groups.Expire(before)
	o.distinct.Expire(before)
}

// emitBucket emits the groups of a closed window from where it last stopped, and reports whether
// it has emitted all.
func (o *windows) emitBucket(end int64) (done bool) {
	from, _ := o.closing.Get(nil)
	done = o.groups.Scan(end, from, func(key, stored []byte) bool {
		if o.emitted > 0 && o.c.full() || o.emitted >= silentWork {
			o.closing.Put(nil, key)
			return false
		}
		start, _ := binary.Uvarint(o.setKey(key))
		o.setWindow(int64(start), end)
		o.load(stored)
		o.emitPut(nil, record.Headers{})
		o.emitted++
		return true
	})
	if done {
		o.closing.Delete(nil)
	}
	return done
}

// dueAt implements waiter.
func (o *windows) dueAt() int64 {
	if end, found := o.groups.First(0); found {
		return addTime(end*o.width, o.window.Grace)
	}
	return Never
}

// delay implements delayer: a final result may have the timestamp of its window's start.
func (o *windows) delay() int64 {
	if !o.step.Final {
		return 0
	}
	return addTime(o.window.Size, o.window.Grace)
}
