package exec

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// This file has what the operators do for corrections, which package plan describes.

var (
	errTooLateToCorrect = errors.New("a record is too far out of time order to correct the past of a joined subquery, " +
		"so a stream's records may be joined with rows that lack it")
	errNoCorrections = errors.New("a record is out of time order, and a joined subquery with a window, QUALIFY or a symmetric join " +
		"cannot correct its past, so a stream's records may be joined with rows that lack it")
	errRowForgotten = errors.New("a stream's record is so far behind the joined table that the table's row of its time may no longer be kept")
)

// missedPast counts and reports that a join with a stream may lack a table's past row.
func (c *taskContext) missedPast(err error) {
	c.count(PartlyLate)
	c.env.Report(Problem{Reason: PartlyLate, Err: err})
}

// missedCorrection is missedPast for a record that is too far out of order.
func (c *taskContext) missedCorrection() {
	c.missedPast(errTooLateToCorrect)
	c.incidents[MissedPast]++
}

// hasCorrections reports whether a stage's operator keeps timelines.
func hasCorrections(s *plan.Stage) bool {
	if s.Join != nil || len(s.Steps) == 0 {
		return s.Join != nil && s.Join.Corrections
	}
	first := s.Steps[0]
	return first.Latest != nil && first.Latest.Corrections || first.Aggregate != nil && first.Aggregate.Corrections ||
		first.Resolve != nil && first.Resolve.Corrections
}

// sendsCorrections reports whether a stage emits corrections. Such a stage learns of times that its merge has
// not reached, from the ends of corrections, and emits rows at those times. A receiver that waited for its other
// senders to pass such a row could wait for ever. So the stage's stream time follows its merge, and a row is
// merged by the lower of its timestamp and the stream time that it carries.
func sendsCorrections(s *plan.Stage) bool { return sendsTable(s) && hasCorrections(s) }

// lacksCorrections reports whether a stage computes a table whose past rows are looked up, and cannot correct them.
func lacksCorrections(p *plan.Plan, stage int) bool {
	s := p.Stages[stage]
	return s.Source == nil && sendsTable(s) && latestOf(s) == nil && !hasCorrections(s) && !p.Settings.TableFirst && feedsLookups(p, stage)
}

// disorder counts the rows that a stage without corrections takes after later ones.
type disorder struct{ latest int64 }

// note looks at the rows that the operator has taken from a batch. It does nothing if d is nil.
func (d *disorder) note(c *taskContext, b *batch, taken int) {
	if d == nil {
		return
	}
	for _, row := range b.rows[:taken] {
		if b.time[row] < d.latest && b.kind[row] != rowPrevious {
			c.missedPast(errNoCorrections)
		}
		d.latest = max(d.latest, b.time[row])
	}
}

// timelines keeps the past rows of an operator's keys, so that they can be corrected. A row begins with
// a timestamp, and a key's versions are in the order of their ends:
//
//	versions    nothing until 10 <-- a until 20 <-- b until 30        current row: c
//
// The operator stores the current row. It passes a copy, since the store's bytes do not outlive a write.
type timelines struct{ rowVersions }

// period is a time, from one timestamp up to another, in which a key had one row.
type period struct {
	from int64
	rowVersion
	number uint64
}

// newTimelines is like newRowVersions.
func newTimelines(c *taskContext, space int, position []byte) (_ *timelines, rest []byte) {
	versions, rest := newRowVersions(c, space, position)
	return &timelines{versions}, rest
}

// appendPosition appends nothing if t is nil.
func (t *timelines) appendPosition(dst []byte) []byte {
	if t == nil {
		return dst
	}
	return t.rowVersions.appendPosition(dst)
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
// current row. It reports false if the key's row of that time is no longer kept.
func (t *timelines) split(key, current []byte, time int64) bool {
	next, number, _ := t.seek(key, current, time)
	if next.earlier >= t.first && t.load(next.earlier).until == time {
		return true
	}
	if since, _ := cutTime(next.row); since > time {
		return false
	}
	next.key, next.row = key, bytes.Clone(next.row)
	if earlier := (rowVersion{until: time, earlier: next.earlier, key: key, row: next.row}); number == 0 {
		t.pushLatest(earlier)
	} else {
		next.earlier = t.push(earlier)
		t.store(number, next)
	}
	return true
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
	t.trim(from)
	if from < t.forgotten || !t.split(key, current, from) {
		t.c.missedCorrection()
		return nil
	}
	t.split(key, current, until)
	next, _, _ := t.seek(key, current, until)
	for number := next.earlier; ; {
		if number < t.first || len(all) > maxCorrectedVersions {
			t.c.missedCorrection()
			return nil
		}
		version := t.load(number)
		if len(all) > 0 {
			all[len(all)-1].from = version.until
		}
		if version.until == from {
			slices.Reverse(all)
			return all
		}
		version.key, version.row = key, bytes.Clone(version.row)
		all, number = append(all, period{rowVersion: version, number: number}), version.earlier
	}
}

// set replaces the row of a period. No other method may have been called since periods.
func (t *timelines) set(p period, row []byte) {
	p.row = row
	t.store(p.number, p.rowVersion)
}

// update gives a key a row from one time up to another. If until is 0, the row is about to become the current one.
func (t *timelines) update(key, current, changed []byte, from, until int64) {
	last := until
	if until == 0 {
		last = t.changeTime(key, current, from)
	}
	for _, p := range t.periods(key, current, from, last) {
		t.set(p, changed)
	}
	if until == 0 {
		t.replace(key, current, last)
	}
}

// each passes visit a key's periods from one time up to another. If until is 0, the current row comes last,
// with the end 0.
func (t *timelines) each(key, current []byte, from, until int64, visit func(row []byte, from, until int64)) {
	last := until
	if until == 0 {
		last = t.changeTime(key, current, from)
	}
	for _, p := range t.periods(key, current, from, last) {
		visit(p.row, p.from, p.until)
	}
	if until == 0 {
		visit(current, last, 0)
	}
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
// row of o.past, or nil. goesBack means that r replaces a record of its partition that had a higher claim.
// The result is the timestamp of the key's ordinary change, if it has one.
func (o *latestRows) correct(b *batch, row int, r lastRecord, current []byte, goesBack bool) (time int64) {
	key, winner := b.key[row], o.records[0]
	before, _ := cutTimelineRow(current)
	changes := winner.Partition == r.Partition || winner.Partition != before.Partition
	time = o.past.changeTime(key, current, 0)
	if changes {
		time = max(time, r.time, winner.time)
	}
	o.correctWith(b, row, r, o.columns, current, time)
	if goesBack && len(o.records) > 1 {
		o.competeAgain(b, row, r, current, time)
	}
	if changes && winner.Partition != r.Partition {
		o.correctWith(b, row, winner, bytes.Clone(storedRow(o.superseded, o.keyIn(winner.Partition, key))), current, time)
	}
	if changes {
		o.past.replace(key, current, time)
	}
	if o.keysCanMove() {
		o.recent.pushLatest(rowVersion{
			until: o.recent.changeTime(key, nil, r.time), earlier: o.recent.latestOf(key), key: key, row: r.appendTimelineRow(nil, o.columns),
		})
		o.recent.trim(r.time)
	}
	return time
}

// competeAgain offers the other partitions' records from r's time on for the key's past up to a time, since
// they may have lost to a record that r has replaced.
func (o *latestRows) competeAgain(b *batch, row int, r lastRecord, current []byte, until int64) {
	replacedAt := map[int64]int64{} // by partition: the lowest timestamp of the records that follow
	for number, searched := o.recent.latestOf(b.key[row]), 0; number >= o.recent.first; searched++ {
		version := o.recent.load(number)
		if version.until < r.time {
			return
		} else if searched == maxCorrectedVersions {
			o.c.missedCorrection()
			return
		}
		other, columns := cutTimelineRow(version.row)
		end, found := replacedAt[other.Partition]
		if !found {
			end = until
		}
		if other.Partition != r.Partition && other.time >= r.time {
			o.correctWith(b, row, other, columns, current, end)
		}
		number, replacedAt[other.Partition] = version.earlier, min(end, other.time)
	}
	if r.time < o.recent.forgotten {
		o.c.missedCorrection()
	}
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
		*end = p.until
		if o.step.Previous && len(p.row) > 0 && old.tombstone == notDeleted {
			o.setStored(key, old, oldColumns)
			o.c.emit(rowPrevious, p.from, b.headers[row], o.result)
		}
		o.setStored(key, r, columns)
		o.changes++
		o.result[o.step.Keys].Int = o.changes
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
	time = noTime
	if until == 0 {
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
		*end, o.from, o.until = p.until, p.from, p.until
		if after := o.change(b, retracted, added, p.row, p.from); after != nil {
			o.past.set(p, after)
		}
	}
	*end, o.from, o.until = 0, time, 0
	if time != noTime {
		o.past.replace(o.groupKey, current, time)
	}
	return time
}

// seeInPast is see for the period that is being corrected. key is that of the arguments' count, and stored
// its current value. Each change of a count ends a period of its group, so the count has one value in the period.
func (o *groupBy) seeInPast(key, stored []byte, change int) bool {
	var before int64
	for _, p := range o.pastCounts.periods(key, untimedRow(stored), o.from, o.until) {
		_, count := cutTime(p.row)
		before, _ = binary.Varint(count)
		o.pastCounts.set(p, untimedRow(binary.AppendVarint(nil, max(before+int64(change), 0))))
	}
	return before == 0 && change > 0 || before == 1 && change < 0
}

// untimedRow returns a stored value as a row of a timeline, whose timestamp is 0.
func untimedRow(stored []byte) []byte { return append([]byte{0}, stored...) }

// correct handles the past of a key that has a change or a correction on one side. The result is the
// timestamp of the key's ordinary change, or noTime if it has none.
func (o *tableJoin) correct(side int, b *batch, row int) (time int64) {
	key, from, until := b.key[row], b.time[row], b.columns[o.Keys].Ints[row]
	own, other := bytes.Clone(storedRow(o.tables[side], key)), bytes.Clone(storedRow(o.tables[1-side], key))
	time = noTime
	if until == 0 {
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
	key, until := b.key[row], b.columns[o.Keys].Ints[row]
	o.past.update(key, bytes.Clone(storedRow(o.table, key)), o.changedRow(b, row), b.time[row], until)
	return until == 0
}
