package exec

import (
	"bytes"
	"encoding/binary"
	"math"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// With corrections, a join on a foreign key keeps a timeline for each right row, and one for each pair of a
// foreign key and a left row. A left row that no longer refers to a key stays among its referrers, without
// columns, for as long as the pair has a past. Every result has its left row's version, so the resolver can
// tell for each period which result is the newest.

// periodKey is the key in unfinishedSpace of the end and the row of the unfinished change.
const periodKey = "p"

// openPast creates the join's timelines.
func (o *foreignKeyJoin) openPast(position []byte) {
	for side := range o.past {
		o.past[side], position = newTimelines(o.c, pastReferrersSpace+2*side, position)
	}
	o.past[leftSide].onForgotten = func(pair []byte) {
		key, ownKey := cutSized(pair)
		if stored, found := o.referrers.Get(key, ownKey); found && len(stored) == 0 {
			o.referrers.Remove(key, ownKey)
		}
	}
}

func pairKey(key, ownKey []byte) []byte { return append(codec.AppendBytes(nil, key), ownKey...) }

// emitPeriod emits the result from one time up to another, which is 0 for an ordinary change.
func (o *foreignKeyJoin) emitPeriod(kind rowKind, from, until int64, headers record.Headers) {
	o.sides[leftSide][o.LeftKeys+versionColumns] = types.Value{Int: until}
	o.c.emit(kind, from, headers, o.result)
	o.work++
}

// correctLeft applies a change or a correction of the left table, and emits the results of a put.
func (o *foreignKeyJoin) correctLeft(b *batch, row int) {
	key, from, until := b.key[row], b.time[row], o.sides[leftSide][o.LeftKeys+versionColumns].Int
	if !o.hasNullKey() {
		var changed []byte
		if b.kind[row] == rowPut {
			changed = bytes.Clone(o.encodeRow(b, row, b.columns[o.Keys+o.LeftKeys:]))
		}
		current, _ := o.referrers.Get(key, o.ownKey)
		current = bytes.Clone(current)
		o.past[leftSide].update(pairKey(key, o.ownKey), current, changed, from, until)
		if until == 0 {
			current = changed
		}
		o.referrers.Put(key, o.ownKey, current)
	}
	if b.kind[row] == rowPut {
		o.past[rightSide].each(key, bytes.Clone(o.match(o.right, key)), from, until, func(match []byte, from, until int64) {
			if o.hasNullKey() {
				match = nil
			}
			decodeRow(o.sides[rightSide], match)
			o.emitPeriod(o.resultKind(match), from, until, b.headers[row])
		})
	}
}

// correctRight applies a change or a correction of the right table, and returns its end and its row.
func (o *foreignKeyJoin) correctRight(b *batch, row int) (period []byte) {
	key, until := b.key[row], b.columns[o.Keys].Ints[row]
	period = append(binary.AppendUvarint(nil, uint64(until)), o.changedRow(b, row)...)
	_, changed := cutTime(period)
	o.past[rightSide].update(key, bytes.Clone(storedRow(o.right, key)), changed, b.time[row], until)
	if until == 0 {
		o.keep(o.right, b, row)
	}
	return period
}

// correctReferrer emits a left row's results for the periods in which it referred to a changed right row.
func (o *foreignKeyJoin) correctReferrer(change *savedRow, until int64, kind rowKind, ownKey, stored []byte) {
	past := o.past[leftSide]
	past.held = 0 // forgetting a referrer would move the others
	past.each(pairKey(change.key, ownKey), bytes.Clone(stored), change.time, until, func(row []byte, from, until int64) {
		if len(row) > 0 {
			decodeRow(o.sides[leftSide][o.LeftKeys:], row)
			o.emitPeriod(kind, from, until, change.headers)
		}
	})
	past.held = math.MaxUint64
}

// correct handles the past of a left key, whose stored result is current. It returns the timestamp of the
// key's ordinary change, or noTime if it has none.
func (o *resolver) correct(b *batch, row int, current []byte) (time int64) {
	key, from, until := b.key[row], b.time[row], b.columns[o.step.Keys+versionColumns].Ints[row]
	time, current = noTime, untimedRow(current)
	if until == 0 {
		time = o.past.changeTime(key, current, from)
		until = time
	}
	for _, p := range o.past.periods(key, current, from, until) {
		_, before := cutTime(p.row)
		if after := o.change(b, row, before, p.from, p.until); after != nil {
			o.past.set(p, untimedRow(after))
		}
	}
	if time != noTime {
		o.past.replace(key, current, time)
	}
	return time
}
