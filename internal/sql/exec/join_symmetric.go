package exec

import (
	"bytes"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/sql/store"
)

// symmetricJoin joins two tables on columns that need not be their keys, so a row on either side can have any
// number of partners.
type symmetricJoin struct {
	*joiner
	// rows holds, for each side and each value of the join's key, that side's rows by their own keys.
	rows [2]*store.Sets
	// ownKeys is the number of columns in each side's own key.
	ownKeys [2]int
	// unfinished holds, under the empty key, the change whose partners are being visited. No input is processed
	// meanwhile, so their positions stay the same.
	unfinished *store.Space
	// next is the position of the next partner, or 0 if no change is unfinished.
	next    int
	deleted deletions

	ownKey, values []byte // buffers
}

// rowChange is a change of one row. before and after are results of encodeRow, or empty where the row does not exist.
type rowChange struct {
	savedRow
	ownKey, before, after []byte
}

// changeOf returns the change whose parts are in a saved row's values.
func changeOf(r savedRow) rowChange {
	ownKey, rest := cutSized(r.values)
	before, after := cutSized(rest)
	return rowChange{savedRow: r, ownKey: ownKey, before: before, after: after}
}

func newSymmetricJoin(j *joiner, position []byte) *symmetricJoin {
	var next [1]uint64
	readNumbers(next[:], position)
	state := j.c.state
	return &symmetricJoin{
		joiner: j, rows: [2]*store.Sets{state.Sets(leftSide), state.Sets(rightSide)}, ownKeys: [2]int{j.LeftKeys, j.RightKeys},
		unfinished: state.Space(unfinishedSpace), next: int(next[0]), deleted: newDeletions(j.c),
	}
}

func (o *symmetricJoin) appendPosition(dst []byte) []byte { return appendNumbers(dst, uint64(o.next)) }

func (*symmetricJoin) advance(int64) {}

func (o *symmetricJoin) process(side int, b *batch) (taken int, err error) {
	for o.work = 0; taken < len(b.rows) && o.next == 0 && !o.exhausted(); taken++ {
		if b.kind[b.rows[taken]] == rowPrevious { // the change that follows has the same keys
			taken++
		}
		o.change(side, b, b.rows[taken])
		o.work++
	}
	return taken, nil
}

func (o *symmetricJoin) change(side int, b *batch, row int) {
	o.setRow(side, b, row)
	if o.hasNullKey() && !o.outer[side] {
		return
	}
	change, changed := o.apply(side, b, row)
	if !changed {
		return
	}
	if !o.hasNullKey() {
		o.deleted.checkOrder(side, change.key, change.time)
		if len(change.after) == 0 {
			o.deleted.note(side, change.key, change.time)
		}
	}
	switch {
	case !o.hasNullKey() && o.rows[1-side].Len(change.key) > 0:
		o.visitPartners(&change)
		if o.next > 0 {
			o.stored = change.append(o.stored[:0])
			o.unfinished.Put(nil, o.stored)
		}
	case o.outer[side]:
		o.pad(1 - side)
		o.emitChange(&change, change.time, false)
	}
}

// apply stores or removes a row. It reports false if the columns that the query reads stay the same, which
// spares the row's partners.
func (o *symmetricJoin) apply(side int, b *batch, row int) (_ rowChange, changed bool) {
	key, columns := b.key[row], b.columns[o.Keys:]
	o.ownKey = appendKey(o.ownKey[:0], columns[:o.ownKeys[side]], row)
	before, existed := o.rows[side].Get(key, o.ownKey)
	var after []byte
	if b.kind[row] == rowPut {
		after = o.encodeRow(b, row, columns[o.ownKeys[side]:])
	}
	_, was := cutTime(before)
	if _, is := cutTime(after); existed == (after != nil) && bytes.Equal(was, is) {
		return rowChange{}, false
	}
	o.values = append(codec.AppendBytes(codec.AppendBytes(o.values[:0], o.ownKey), before), after...)
	if after != nil {
		o.rows[side].Put(key, o.ownKey, after)
	} else {
		o.rows[side].Remove(key, o.ownKey)
	}
	return changeOf(savedRow{side: side, time: b.time[row], key: key, headers: b.headers[row], values: o.values}), true
}

// visitPartners emits the results of a change with the other side's rows, from the position o.next on. It visits
// at least one, and sets o.next to 0 once it has visited all.
func (o *symmetricJoin) visitPartners(change *rowChange) {
	other := 1 - change.side
	siblings := o.rows[change.side].Len(change.key) - min(len(change.after), 1)
	padded := o.outer[other] && siblings == 0
	for first, n := o.next, o.rows[other].Len(change.key); o.next < n; o.next++ {
		if o.next > first && o.exhausted() {
			return
		}
		ownKey, stored, _ := o.rows[other].At(change.key, o.next)
		time := o.setSide(other, ownKey, stored)
		o.c.checkOrder(change.time, time)
		o.emitChange(change, max(change.time, time), padded)
		o.work++
	}
	o.next = 0
}

// setSide copies a stored row into the result, and returns its timestamp. It pads the side if there is no row.
func (o *symmetricJoin) setSide(side int, ownKey, stored []byte) (time int64) {
	if len(stored) == 0 {
		ownKey = nil
	}
	readValues(o.sides[side][:o.ownKeys[side]], ownKey)
	return decodeRow(o.sides[side][o.ownKeys[side]:], stored)
}

// emitChange emits what a change does to its result with the other side's columns, which are in o.result. padded
// means that those have a result without the changed row too.
func (o *symmetricJoin) emitChange(change *rowChange, time int64, padded bool) {
	emit := func(kind rowKind, stored []byte) {
		o.setSide(change.side, change.ownKey, stored)
		o.c.emit(kind, time, change.headers, o.result)
	}
	existed, exists := len(change.before) > 0, len(change.after) > 0
	had, has := existed || padded, exists || padded
	if had && o.Previous {
		emit(rowPrevious, change.before)
	}
	if had && (!has || o.BothKeys && existed != exists) {
		emit(rowDelete, change.before)
	}
	if has {
		emit(rowPut, change.after)
	}
}

func (o *symmetricJoin) resume() (more bool, err error) {
	o.work = 0
	if o.next == 0 {
		return false, nil
	}
	change := changeOf(readSavedRow(storedRow(o.unfinished, nil), &o.headers))
	readValues(o.key, change.key)
	o.visitPartners(&change)
	if o.next == 0 {
		o.unfinished.Delete(nil)
	}
	return o.next > 0, nil
}

func (o *symmetricJoin) bufferBytes(free bool) int {
	return o.joiner.bufferBytes(free) + release(free, &o.ownKey, &o.values)
}
