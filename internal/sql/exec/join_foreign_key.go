package exec

import (
	"encoding/binary"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/store"
)

// foreignKeyJoin is the first half of a join on a foreign key. It owns some keys of the right table,
// and the left rows that refer to them.
//
//	left table ---by foreign key---+
//	                               +--> foreignKeyJoin ---by left key---> resolver
//	right table --by its own key---+
type foreignKeyJoin struct {
	*joiner
	// referrers holds, for each foreign key, the left rows by their own keys.
	referrers *store.Sets
	right     *store.Space
	// unfinished holds, under the empty key, the change of the right table whose referrers are
	// being updated. No input is processed meanwhile, so their positions stay the same.
	unfinished *store.Space
	// next is the position of the next referrer to update, or 0 if no change is unfinished.
	next int
	// past has nils without plan.Join.Corrections.
	past    [2]*timelines
	deleted deletions

	ownKey []byte
}

func newForeignKeyJoin(j *joiner, position []byte) *foreignKeyJoin {
	state := j.c.state
	next, n := binary.Uvarint(position)
	o := &foreignKeyJoin{
		joiner: j, referrers: state.Sets(leftSide), right: state.Space(rightSide),
		unfinished: state.Space(unfinishedSpace), next: int(next), deleted: newDeletions(j.c),
	}
	if j.Corrections {
		o.openPast(position[max(n, 0):])
	}
	return o
}

func (o *foreignKeyJoin) appendPosition(dst []byte) []byte {
	return o.past[rightSide].appendPosition(o.past[leftSide].appendPosition(binary.AppendUvarint(dst, uint64(o.next))))
}

func (*foreignKeyJoin) advance(int64) {}

func (o *foreignKeyJoin) process(side int, b *batch) (taken int, err error) {
	for o.work = 0; taken < len(b.rows) && o.next == 0 && !o.exhausted(); taken++ {
		if b.kind[b.rows[taken]] == rowPrevious { // the change that follows has the same keys
			taken++
		}
		if side == leftSide {
			o.changeLeft(b, b.rows[taken])
		} else {
			o.changeRight(b, b.rows[taken])
		}
		o.work++
	}
	return taken, nil
}

func (o *foreignKeyJoin) changeLeft(b *batch, row int) {
	o.setRow(leftSide, b, row)
	key, columns := b.key[row], b.columns[o.Keys:]
	o.ownKey = appendKey(o.ownKey[:0], columns[:o.LeftKeys], row)
	if o.Corrections {
		o.correctLeft(b, row)
	} else if b.kind[row] != rowPut {
		o.referrers.Remove(key, o.ownKey)
		if !o.hasNullKey() {
			o.deleted.note(leftSide, key, b.time[row])
		}
	}
	if b.kind[row] == rowDelete {
		partition := &o.sides[leftSide][o.LeftKeys+1]
		partition.Int = ^partition.Int // tells the resolver that the left row itself is gone
		o.pad(rightSide)
		o.c.emit(rowDelete, b.time[row], b.headers[row], o.result)
	}
	if o.Corrections || b.kind[row] != rowPut {
		return
	}
	if !o.hasNullKey() {
		o.referrers.Put(key, o.ownKey, o.encodeRow(b, row, columns[o.LeftKeys:]))
	}
	match := o.match(o.right, key)
	if match == nil && !o.hasNullKey() {
		o.deleted.checkOrder(leftSide, key, b.time[row])
	}
	o.emitResult(match, b.time[row], decodeRow(o.sides[rightSide], match), b.headers[row])
}

// emitResult emits the result of a change with a timestamp, given that of the row on the other side.
func (o *foreignKeyJoin) emitResult(match []byte, time, otherTime int64, headers record.Headers) {
	o.c.checkOrder(time, otherTime)
	o.c.emit(o.resultKind(match), max(time, otherTime), headers, o.result)
}

// resultKind returns the kind of a left row's result, given its right row or no bytes.
func (o *foreignKeyJoin) resultKind(match []byte) rowKind {
	if len(match) > 0 || o.LeftOuter {
		return rowPut
	}
	return rowDelete
}

func (o *foreignKeyJoin) changeRight(b *batch, row int) {
	var period []byte
	if o.Corrections {
		period = o.correctRight(b, row)
	} else {
		o.watchRight(b, row)
		o.keep(o.right, b, row)
	}
	o.setRow(rightSide, b, row)
	change := savedRow{side: rightSide, time: b.time[row], key: b.key[row], headers: b.headers[row]}
	o.updateReferrers(&change, period)
	if o.next > 0 {
		o.stored = change.append(o.stored[:0])
		o.unfinished.Put(nil, o.stored)
		if o.Corrections {
			o.unfinished.Put([]byte(periodKey), period)
		}
	}
}

// watchRight passes a change of the right table to o.deleted, unless it deletes a key that has no row.
func (o *foreignKeyJoin) watchRight(b *batch, row int) {
	key, isPut := b.key[row], b.kind[row] == rowPut
	if !isPut && storedRow(o.right, key) == nil {
		return
	}
	o.deleted.checkOrder(rightSide, key, b.time[row])
	if !isPut {
		o.deleted.note(rightSide, key, b.time[row])
	}
}

// updateReferrers emits the results of the left rows that refer to a changed right row, from the
// position o.next on. It updates at least one, and sets o.next to 0 once it has updated all. period is the
// result of correctRight, or nil without corrections.
func (o *foreignKeyJoin) updateReferrers(change *savedRow, period []byte) {
	left := o.sides[leftSide]
	until, match := cutTime(period)
	if !o.Corrections {
		match = storedRow(o.right, change.key)
	}
	decodeRow(o.sides[rightSide], match)
	for first, n := o.next, o.referrers.Len(change.key); o.next < n; o.next++ {
		if o.next > first && o.exhausted() {
			return
		}
		ownKey, stored, _ := o.referrers.At(change.key, o.next)
		readValues(left[:o.LeftKeys], ownKey)
		o.work++
		if o.Corrections {
			o.correctReferrer(change, until, o.resultKind(match), ownKey, stored)
		} else {
			o.emitResult(match, change.time, decodeRow(left[o.LeftKeys:], stored), change.headers)
		}
	}
	o.next = 0
}

func (o *foreignKeyJoin) resume() (more bool, err error) {
	o.work = 0
	if o.next == 0 {
		return false, nil
	}
	change := o.restoreRow(storedRow(o.unfinished, nil))
	o.updateReferrers(&change, storedRow(o.unfinished, []byte(periodKey)))
	if o.next == 0 {
		o.unfinished.Delete(nil)
		o.unfinished.Delete([]byte(periodKey))
	}
	return o.next > 0, nil
}
