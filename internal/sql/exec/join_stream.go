package exec

import (
	"fmt"
	"math"
	"math/bits"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/store"
)

// The least and the greatest span of a join's buckets: they hold 1<<span ms.
const (
	minBucketSpan = 12
	maxBucketSpan = 62
)

// streamJoin joins two streams.
//
// A row searches the other side's buffer, and is added to its own. If it is on an outer side and
// finds nothing, it also waits in unmatched until its deadline has passed. It then searches again,
// and is padded if there still is nothing: all rows that can match it are kept at least that long.
// So a match never has to change a stored row.
type streamJoin struct {
	*joiner
	buffers [2]joinBuffer
	// reach says for each side how much later than one of its rows a match may be.
	reach [2]int64
	// retention is how far the watermark must pass a row before the row is gone.
	retention int64
	watermark int64

	// unfinished holds, under the empty key, a row whose search has stopped before the range rest,
	// if searching is set.
	unfinished *store.Space
	searching  bool
	rest       bufferRange

	// unmatched holds rows by their place in the order of padding. added counts them, and next is the
	// place after the last one that is done with. No deadline from next on is before earliest.
	unmatched *store.Buckets
	added     int64
	next      paddingPlace
	earliest  int64

	values, placeKey []byte // buffers
}

// paddingPlace orders the unmatched rows. The deadline is the last watermark at which a row still waits.
type paddingPlace struct{ deadline, number int64 }

func (p paddingPlace) append(dst []byte) []byte {
	return store.AppendTime(store.AppendTime(dst, p.deadline), p.number)
}

func newStreamJoin(j *joiner, position []byte) (operator, error) {
	state, window := j.c.state, addTime(j.Before, j.After)
	o := &streamJoin{
		joiner: j, reach: [2]int64{j.After, j.Before}, retention: addTime(window, j.Grace), watermark: noTime,
		unfinished: state.Space(unfinishedSpace), unmatched: state.Buckets(unmatchedSpace),
	}
	// A search reads at most three buckets, and a side has at most about 32.
	span := min(max(bits.Len64(uint64(max(window/2, o.retention/32))), minBucketSpan), maxBucketSpan)
	if j.c.plan.Mode == plan.History { // nothing expires
		span = maxBucketSpan
	}
	for side := range o.buffers {
		o.buffers[side] = joinBuffer{buckets: state.Buckets(side), span: uint(span)}
	}
	if len(position) == 0 {
		return o, nil
	}
	r := codec.NewReader(position)
	o.added, o.next = r.Varint(0, math.MaxInt64), paddingPlace{r.Varint(0, math.MaxInt64), r.Varint(0, math.MaxInt64)}
	o.searching = r.Bool()
	if o.searching {
		o.rest = bufferRange{from: r.Varint(0, math.MaxInt64), to: r.Varint(0, math.MaxInt64), skip: r.Uvarint(math.MaxInt64)}
	}
	if err := r.Close(); err != nil {
		return nil, fmt.Errorf("reading the position of a join: %w", err)
	}
	return o, nil
}

func (o *streamJoin) appendPosition(dst []byte) []byte {
	dst = codec.AppendVarint(codec.AppendVarint(codec.AppendVarint(dst, o.added), o.next.deadline), o.next.number)
	dst = codec.AppendBool(dst, o.searching)
	if o.searching {
		dst = codec.AppendUvarint(codec.AppendVarint(codec.AppendVarint(dst, o.rest.from), o.rest.to), o.rest.skip)
	}
	return dst
}

func (o *streamJoin) advance(watermark int64) { o.watermark = max(o.watermark, watermark) }

// dueAt implements waiter.
func (o *streamJoin) dueAt() int64 { return o.earliest }

// oldest returns the lowest timestamp of the rows that are still kept. Buckets expire later than
// their rows, and no result may depend on when.
func (o *streamJoin) oldest() int64 { return max(0, o.watermark-o.retention) }

// matches returns the timestamps that match a row.
func (o *streamJoin) matches(row *savedRow) bufferRange {
	return bufferRange{from: max(0, row.time-o.reach[1-row.side]), to: max(row.time, addTime(row.time, o.reach[row.side]))}
}

func (o *streamJoin) process(side int, b *batch) (taken int, err error) {
	for o.work = 0; taken < len(b.rows) && !o.searching && !o.exhausted(); taken++ {
		row := b.rows[taken]
		o.advance(b.watermark[row])
		if !o.padExpired() {
			break
		}
		if b.kind[row] == rowPut {
			o.join(side, b, row)
		} else {
			o.c.count(NullValue)
		}
		o.work++
	}
	return taken, nil
}

// join emits the results of a new row, or as many as the call has room for, and stores the row.
func (o *streamJoin) join(side int, b *batch, index int) {
	o.setRow(side, b, index)
	o.values = appendValues(o.values[:0], b.columns[o.Keys:], index)
	row := savedRow{side: side, time: b.time[index], key: b.key[index], headers: b.headers[index], values: o.values}
	if o.hasNullKey() {
		if o.outer[side] {
			o.emitPadded(&row)
		} else {
			o.c.count(NullKey)
		}
		return
	}
	kept := row.time >= o.oldest()
	if kept {
		o.buffers[side].add(row.key, row.time, row.values)
	}
	o.rest = o.matches(&row)
	late := o.rest.from < o.oldest() // rows that match it may be gone
	o.rest.from = max(o.rest.from, o.oldest())
	matched := o.rest.from <= o.rest.to && o.emitMatches(&row)
	if late && (kept || matched || o.outer[side]) {
		o.c.countLate(PartlyLate, index, o.watermark)
	} else if late {
		o.c.countLate(Late, index, o.watermark)
	}
	switch deadline := addTime(addTime(o.reach[side], o.Grace), row.time); {
	case o.searching:
		o.stored = row.append(o.stored[:0])
		o.unfinished.Put(nil, o.stored)

	case matched || !o.outer[side]:

	case !o.Deferred || deadline < o.watermark:
		o.emitPadded(&row)

	default:
		o.stored, o.placeKey = row.append(o.stored[:0]), paddingPlace{deadline, o.added}.append(o.placeKey[:0])
		o.unmatched.Put(deadline>>o.buffers[side].span, o.placeKey, o.stored)
		o.added, o.earliest = o.added+1, min(o.earliest, deadline)
	}
}

// emitMatches joins a row, whose columns are in the result, with the other side's rows in o.rest. It
// reports whether there are any, and sets o.searching if some are left.
func (o *streamJoin) emitMatches(row *savedRow) (matched bool) {
	o.searching = !o.buffers[1-row.side].search(row.key, &o.rest, func(time int64, values []byte) bool {
		if matched && o.exhausted() {
			return false
		}
		readValues(o.sides[1-row.side], values)
		o.c.emit(rowPut, max(row.time, time), row.headers, o.result)
		o.work, matched = o.work+1, true
		return true
	})
	return matched
}

// emitPadded emits a row, whose columns are in the result, with NULLs for the other side.
func (o *streamJoin) emitPadded(row *savedRow) {
	o.pad(1 - row.side)
	o.c.emit(rowPut, row.time, row.headers, o.result)
}

// padExpired emits the unmatched rows whose deadline the watermark has passed, and reports whether
// it has emitted all.
func (o *streamJoin) padExpired() (done bool) {
	if o.earliest >= o.watermark {
		return true
	}
	span := o.buffers[leftSide].span
	for bucket, found := o.unmatched.First(o.next.deadline >> span); found; bucket, found = o.unmatched.First(bucket + 1) {
		o.earliest = bucket << span
		if o.earliest >= o.watermark {
			return true
		}
		o.placeKey = o.next.append(o.placeKey[:0])
		if !o.unmatched.Scan(bucket, o.placeKey, o.padIfExpired) {
			return o.earliest >= o.watermark
		}
	}
	o.earliest = Never
	return true
}

// padIfExpired handles the next entry of o.unmatched, unless it is not due or the call has done enough.
func (o *streamJoin) padIfExpired(place, stored []byte) (handled bool) {
	o.earliest = store.ReadTime(place)
	if o.earliest >= o.watermark || o.exhausted() {
		return false
	}
	o.next = paddingPlace{o.earliest, store.ReadTime(place[len(place)/2:]) + 1}
	row := o.restoreRow(stored)
	matches := o.matches(&row)
	if o.buffers[1-row.side].search(row.key, &matches, func(int64, []byte) bool { return false }) {
		o.emitPadded(&row)
	}
	o.work++
	return true
}

func (o *streamJoin) resume() (more bool, err error) {
	o.work = 0
	if o.searching {
		row := o.restoreRow(storedRow(o.unfinished, nil))
		o.emitMatches(&row)
		if o.searching {
			return true, nil
		}
		o.unfinished.Delete(nil)
	}
	if !o.padExpired() {
		return true, nil
	}
	span := o.buffers[leftSide].span
	o.unmatched.Expire(o.watermark >> span)
	for side := range o.buffers {
		o.buffers[side].buckets.Expire(o.oldest() >> span)
	}
	return false, nil
}

// delay implements delayer: a padded row keeps its timestamp, but is emitted after its deadline.
func (o *streamJoin) delay() (longest int64) {
	for side, reach := range o.reach {
		if o.Deferred && o.outer[side] {
			longest = max(longest, addTime(reach, o.Grace))
		}
	}
	return longest
}
