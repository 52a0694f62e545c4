package exec

import (
	"encoding/binary"

	"github.com/polylog-mq/polylog/internal/lib/fault"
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
	// unfinished holds a row that a step could not add to all its windows, under the empty key in the
	// bucket of the last one. rest is the windows that the row still has to update.
	unfinished *store.Buckets
	rest       windowRange

	bucket                int64
	groupKey, distinctKey []byte
}

// windowRange is a number of consecutive windows, and the start of the last of them.
type windowRange struct{ count, last int64 }

func newWindows(g *group, position []byte) *windows {
	state, mode := g.c.state, g.c.plan.Mode
	o := &windows{
		group: g, window: g.step.Window, width: 1, closed: noTime,
		groups: state.Buckets(groupsSpace), distinct: state.Buckets(distinctSpace), closing: state.Space(closingSpace),
		bySender: g.step.OnSource && (mode == plan.Persistent || mode == plan.Push), unfinished: state.Buckets(closingSpace),
	}
	o.rest.count, position = cutTime(position)
	o.rest.last, _ = cutTime(position)
	if !g.step.Final {
		o.width = max(o.window.Grace/bucketsPerGrace, 1)
	}
	return o
}

func (o *windows) appendPosition(dst []byte) []byte {
	dst = o.group.appendPosition(dst)
	if o.rest.count == 0 {
		return dst
	}
	count := o.rest.count
	if fault.On(fault.WindowUpdatedTwice) {
		count++
	}
	return binary.AppendUvarint(binary.AppendUvarint(dst, uint64(count)), uint64(o.rest.last))
}

func (o *windows) bufferBytes(free bool) int {
	return o.group.bufferBytes(free) + release(free, &o.groupKey, &o.distinctKey)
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
		taken++
		if !o.accepts(b, row) {
			continue
		}
		watermark := b.watermark[row]
		if o.bySender {
			watermark = max(watermark, b.senderTime[row])
		}
		time, closed := b.time[row], o.closedAt(watermark)
		last := time - time%advance
		total := min(last, size-1-time%advance)/advance + 1
		open := total
		for open > 0 && addTime(last-(open-1)*advance, size) <= closed {
			open--
		}
		if open == 0 {
			o.c.countLate(Late, row, watermark)
		} else if open < total {
			o.c.countLate(PartlyLate, row, watermark)
		}
		o.rest, updates = windowRange{open, last}, updates+int(open)
		if !o.updateRest(b, row) {
			saved := savedRow{time: time, key: b.key[row], headers: b.headers[row], values: appendValues(nil, b.columns, row)}
			o.unfinished.Put(o.lastBucket(), nil, saved.append(nil))
			break
		}
	}
	return taken, nil
}

// updateRest adds a row to the windows of o.rest until the step is full, and reports whether none is left.
func (o *windows) updateRest(b *batch, row int) (done bool) {
	if !o.step.Final {
		o.setKey(b.key[row])
	}
	for o.rest.count > 0 {
		o.rest.count--
		o.update(b, row, o.rest.last-o.rest.count*o.window.Advance)
		if o.c.full() {
			break
		}
	}
	return o.rest.count == 0
}

// continueRow is updateRest for the unfinished row.
func (o *windows) continueRow() (done bool) {
	stored, found := o.unfinished.Get(o.lastBucket(), nil)
	if !found {
		return false // the store has failed, and nothing will be committed
	}
	row, b := readSavedRow(stored, new(record.Headers)), newBatch(o.c.inputColumns(0))
	b.addEncoded(rowPut, &record.Record{Timestamp: row.time, Key: row.key, Headers: row.headers}, 0, row.values)
	done = o.updateRest(b, 0)
	if done {
		o.unfinished.Delete(o.lastBucket(), nil)
	}
	return done
}

func (o *windows) lastBucket() int64 { return addTime(o.rest.last, o.window.Size) / o.width }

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
	if o.rest.count > 0 && !o.continueRow() { // its windows must not close before it is in them
		return true, nil
	}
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
	o.unfinished.Expire(before)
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
