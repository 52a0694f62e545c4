package exec

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// This file has what the operators do for corrections, which package plan describes.

// timelines keeps the past rows of an operator's keys, so that they can be corrected. A row begins with
// a timestamp, and a key's versions are in the order of their ends:
//
//	versions    nothing until 10 <-- a until 20 <-- b until 30        current row: c
//
// The operator stores the current row. It passes a copy, since the store's bytes do not outlive a write.
type timelines struct {
	rowVersions
	c *taskContext
}

// period is a time, from one timestamp up to another, in which a key had one row.
type period struct {
	from int64
	rowVersion
	number uint64
}

// newTimelines uses a key space and the one after it. It returns the rest of the position too.
func newTimelines(c *taskContext, space int, position []byte) (_ *timelines, rest []byte) {
	var numbers [3]uint64
	for i := range numbers {
		number, n := binary.Uvarint(position)
		numbers[i], position = number, position[max(n, 0):]
	}
	return &timelines{c: c, rowVersions: rowVersions{
		queue: c.state.Space(space), latest: c.state.Space(space + 1), first: max(numbers[0], 1), end: max(numbers[1], 1), forgotten: int64(numbers[2]),
	}}, position
}

// appendPosition appends nothing if t is nil.
func (t *timelines) appendPosition(dst []byte) []byte {
	if t == nil {
		return dst
	}
	return codec.AppendUvarint(t.rowVersions.appendPosition(dst), uint64(t.forgotten))
}

// changeTime returns when a change with a timestamp can replace a key's current row: not before that row
// began, nor within a corrected period.
func (t *timelines) changeTime(key, current []byte, time int64) int64 {
	since, _ := cutTime(current)
	if number := t.latestOf(key); number != 0 {
		since = max(since, t.load(number).until)
	}
	return max(since, time)
}

// split makes one of a key's versions end at a time. At changeTime, that records the replacement of the
// current row. It reports false if the key's row of that time is no longer kept, or is too far back.
func (t *timelines) split(key, current []byte, time int64) bool {
	next, number := rowVersion{row: current, earlier: t.latestOf(key)}, uint64(0)
	for searched := 0; next.earlier >= t.first; searched++ {
		version := t.load(next.earlier)
		if version.until == time {
			return true
		} else if version.until < time {
			break
		} else if searched == maxCorrectedVersions {
			return false
		}
		next, number = version, next.earlier
	}
	if since, _ := cutTime(next.row); since > time {
		return false
	}
	next.key, next.row = key, bytes.Clone(next.row)
	if next.earlier = t.push(rowVersion{until: time, earlier: next.earlier, key: key, row: next.row}); number == 0 {
		t.latest.Put(key, t.keyOf(next.earlier))
	} else {
		t.store(number, next)
	}
	return true
}

// trim forgets a few of the versions that ended long before a time.
func (t *timelines) trim(time int64) {
	t.forget(time - maxVersionAge.Milliseconds())
	t.forgotten = min(t.forgotten, t.c.now) // a timestamp in the future must not prevent all corrections
}

// replace records that a key's current row ends at its changeTime.
func (t *timelines) replace(key, current []byte, time int64) {
	t.split(key, current, time)
	t.trim(time)
}

// periods returns a key's periods from one time up to another, in order. It returns none, and counts
// that, if it cannot return all.
func (t *timelines) periods(key, current []byte, from, until int64) (all []period) {
	if from >= until {
		return nil
	}
	if t.trim(from); from < t.forgotten || !t.split(key, current, from) {
		t.c.count(PartlyLate)
		return nil
	}
	t.split(key, current, until)
	for number := t.latestOf(key); ; {
		version := t.load(number)
		if len(all) > 0 {
			all[len(all)-1].from = version.until
		}
		if version.until == from {
			slices.Reverse(all)
			return all
		}
		if version.key, version.row = key, bytes.Clone(version.row); version.until <= until {
			all = append(all, period{rowVersion: version, number: number})
		}
		number = version.earlier
	}
}

// set replaces the row of a period. No other method may have been called since periods.
func (t *timelines) set(p period, row []byte) {
	p.row = row
	t.store(p.number, p.rowVersion)
}

// appendTimelineRow appends a record and its columns as a row of o.past.
func (r lastRecord) appendTimelineRow(dst, columns []byte) []byte {
	return append(appendInts(binary.AppendUvarint(dst, uint64(r.time)), r.Time, r.Partition, r.tombstone), columns...)
}

func cutTimelineRow(row []byte) (r lastRecord, columns []byte) {
	var values [3]types.Value
	r.time, row = cutTime(row)
	columns = readValues(values[:], row)
	r.Claim, r.tombstone = Claim{values[0].Int, values[1].Int}, values[2].Int
	return r, columns
}

// correct handles the past of a key whose record r has competed. current is the winner until then, as a
// row of o.past, or nil. The result is the timestamp of the key's ordinary change, if it has one.
func (o *latestRows) correct(b *batch, row int, r lastRecord, current []byte) (time int64) {
	key, winner := b.key[row], o.records[0]
	before, _ := cutTimelineRow(current)
	time = o.past.changeTime(key, current, 0)
	if winner.Partition != r.Partition && winner.Partition == before.Partition {
		o.correctWith(b, row, r, o.columns, current, time)
		return time
	}
	time = max(time, r.time, winner.time)
	if o.correctWith(b, row, r, o.columns, current, time); winner.Partition != r.Partition {
		o.correctWith(b, row, winner, bytes.Clone(storedRow(o.superseded, o.keyIn(winner.Partition, key))), current, time)
	}
	o.past.replace(key, current, time)
	return time
}

// correctWith makes a record the key's row from its timestamp up to a time, wherever it wins.
func (o *latestRows) correctWith(b *batch, row int, r lastRecord, columns, current []byte, until int64) {
	key, kind := b.key[row], rowPut
	if r.tombstone != notDeleted {
		kind = rowDelete
	}
	end := &o.result[len(o.result)-1].Int
	for _, p := range o.past.periods(key, current, r.time, until) {
		old, oldColumns := cutTimelineRow(p.row)
		if len(p.row) > 0 && old.Partition != r.Partition && old.Compare(r.Claim) > 0 {
			continue
		}
		if *end = p.until; o.step.Previous && len(p.row) > 0 && old.tombstone == notDeleted {
			o.setStored(key, old, oldColumns)
			o.c.emit(rowPrevious, p.from, b.headers[row], o.result)
		}
		o.setStored(key, r, columns)
		o.c.emit(kind, p.from, b.headers[row], o.result)
		o.past.set(p, r.appendTimelineRow(nil, columns))
	}
	*end = 0
}

// correct retracts one row from a group's past and adds another, as update does. current is the stored
// group, or nil. The result is the timestamp of the group's ordinary change, or noTime if it has none.
func (o *groupBy) correct(b *batch, retracted, added int, current []byte) (time int64) {
	row := max(retracted, added)
	from, until := b.time[row], b.columns[len(b.columns)-1].Ints[row]
	if time = noTime; until == 0 {
		time = o.past.changeTime(o.groupKey, current, from)
		until = time
	}
	periods := o.past.periods(o.groupKey, current, from, until)
	if periods == nil && from < until { // a later correction must not retract a row that the past lacks
		o.past.latest.Delete(o.groupKey)
	}
	end := &o.result[o.step.Keys].Int
	for _, p := range periods {
		if len(p.row) == 0 {
			p.row = nil
		}
		*end = p.until
		if after := o.change(b, retracted, added, p.row, p.from); after != nil {
			o.past.set(p, after)
		}
	}
	if *end = 0; time != noTime {
		o.past.replace(o.groupKey, current, time)
	}
	return time
}

// correct handles the past of a key that has a change or a correction on one side. The result is the
// timestamp of the key's ordinary change, or noTime if it has none.
func (o *tableJoin) correct(side int, b *batch, row int) (time int64) {
	key, from, until := b.key[row], b.time[row], b.columns[o.Keys].Ints[row]
	own, other := bytes.Clone(storedRow(o.tables[side], key)), bytes.Clone(storedRow(o.tables[1-side], key))
	if time = noTime; until == 0 {
		time = o.past[side].changeTime(key, own, o.past[1-side].changeTime(key, other, from))
		until = time
	}
	if others := o.past[1-side].periods(key, other, from, until); others != nil {
		for _, p := range o.past[side].periods(key, own, from, until) {
			for _, q := range others {
				if from, until := max(p.from, q.from), min(p.until, q.until); from < until {
					o.emitChange(side, b, row, p.row, q.row, from, until)
				}
			}
			o.past[side].set(p, o.changedRow(b, row))
		}
	}
	if time != noTime {
		o.past[side].replace(key, own, time)
	}
	return time
}

// correct handles the past of a key that has a change or a correction, and reports whether it is a change.
func (o *lookupJoin) correct(b *batch, row int) (isChange bool) {
	key, from, until := b.key[row], b.time[row], b.columns[o.Keys].Ints[row]
	current := bytes.Clone(storedRow(o.table, key))
	if isChange = until == 0; isChange {
		until = o.past.changeTime(key, current, from)
	}
	for _, p := range o.past.periods(key, current, from, until) {
		o.past.set(p, o.changedRow(b, row))
	}
	if isChange {
		o.past.replace(key, current, until)
	}
	return isChange
}
