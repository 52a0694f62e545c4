package exec

import (
	"encoding/binary"
	"hash/crc32"
	"math"

	"github.com/polylog-mq/polylog/internal/sql/function"
	"github.com/polylog-mq/polylog/internal/sql/store"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// lookupJoin joins a stream with a table. The task reads the table ahead of the stream (see readAhead), so
// for each row of the stream, versions undoes the later changes.
type lookupJoin struct {
	*joiner
	table *store.Space
	// versions stays empty with plan.Settings.TableFirst or plan.Join.Current, which ask for the current rows.
	versions *rowVersions
	// past is nil without plan.Join.Corrections, and otherwise has the versions.
	past *timelines
	// joined has the timestamps of the stream's rows, and is used only with past.
	joined keyTimes
	// tableTime is the highest timestamp of the table's rows. passed is how far the stream has caught up: the
	// join has processed the records that the stream had when those rows were read, or has reached their time.
	tableTime int64
	passed    tablePosition
	// caughtUp means that this holds for the table's next rows too. streamTime is the time that the stream has reached.
	caughtUp   bool
	streamTime int64
	// chained means that queries write the stream. They may keep rows back although the join has caught up.
	chained   bool
	watermark int64
	// lost is the latest of the table's marks. computed means that a subquery computes its rows from several records.
	lost     lostPast
	computed bool
	// merged is the latest result of Config.Merged.
	merged Period
	// misses holds, in missSlots slots, the hash of a key that was missed, how often, and the highest
	// timestamp of those rows. It serves only the counter JoinRowNewer, which tells users that they
	// need polylog.join.table.first. A key displaces another that has the same slot.
	misses *store.Space
	slot   [2]byte
}

// tablePosition says how much of its table a join has read: the next number of a version, and the highest timestamp.
type tablePosition struct {
	version uint64
	time    int64
}

// missSlots is the most keys whose misses a task remembers.
const missSlots = 1 << 14

func newLookupJoin(j *joiner, position []byte) *lookupJoin {
	state := j.c.state
	o := &lookupJoin{
		joiner:   j,
		table:    state.Space(rightSide),
		misses:   state.Space(leftSide),
		computed: computesRows(j.c.plan, j.c.stage.Inputs[rightSide]),
	}
	if j.Corrections {
		o.past, position = newTimelines(j.c, versionsSpace, position)
		o.versions = &o.past.rowVersions
	} else {
		o.versions = &rowVersions{}
		*o.versions, position = newRowVersions(j.c, versionsSpace, position)
	}
	var numbers [3]uint64
	readNumbers(numbers[:], position)
	o.tableTime, o.passed = int64(numbers[0]), tablePosition{version: max(numbers[1], 1), time: int64(numbers[2])}
	o.versions.held = o.passed.version
	return o
}

func (o *lookupJoin) appendPosition(dst []byte) []byte {
	return appendNumbers(o.versions.appendPosition(dst), uint64(o.tableTime), o.passed.version, uint64(o.passed.time))
}

func (o *lookupJoin) position() tablePosition { return tablePosition{o.versions.end, o.tableTime} }

// pass notes that the stream has caught up with a position, and reports whether that is news.
func (o *lookupJoin) pass(p tablePosition) (changed bool) {
	p = tablePosition{max(p.version, o.passed.version), max(p.time, o.passed.time)}
	changed, o.passed, o.versions.held = p != o.passed, p, p.version
	return changed
}

// release lets go of the versions that the stream has passed. Those that ended before the stream's time
// are among them, so that a long table is not kept whole for a stream of current records.
func (o *lookupJoin) release() {
	v := o.versions
	v.heldTime = o.streamTime
	if o.caughtUp {
		if !o.chained {
			v.heldTime = math.MaxInt64
		}
		o.pass(o.position())
		return
	}
	for n := 0; n < 2 && v.held < v.end && v.load(v.held).until <= o.streamTime; n++ {
		o.pass(tablePosition{version: v.held + 1})
	}
}

func (o *lookupJoin) advance(watermark int64) { o.watermark = watermark }

// resume removes the versions that are too many once the stream has caught up.
func (o *lookupJoin) resume() (more bool, err error) {
	for n := 0; n < silentWork && o.versions.tooMany(); n++ {
		o.versions.trim(0)
	}
	return o.versions.tooMany(), nil
}

func (o *lookupJoin) process(side int, b *batch) (taken int, err error) {
	if side == rightSide {
		for _, row := range b.rows { // they have no results, so a full commit does not matter
			if b.kind[row] != rowPrevious {
				o.tableTime = max(o.tableTime, b.time[row])
				o.release()
				o.change(b, row)
			}
		}
		if o.caughtUp {
			o.pass(o.position())
		}
		return len(b.rows), nil
	}
	for o.work = 0; taken < len(b.rows) && !o.exhausted(); taken++ {
		o.lookUp(b, b.rows[taken])
		o.work++
	}
	return taken, nil
}

// keep applies a change to the stored rows of its table.
func (j *joiner) keep(table *store.Space, b *batch, row int) {
	if b.kind[row] == rowPut {
		table.Put(b.key[row], j.encodeRow(b, row, b.columns[j.Keys:]))
	} else {
		table.Delete(b.key[row])
	}
}

// changedRow returns the row that a change gives its key, as encodeRow does, or nil for a delete.
func (j *joiner) changedRow(b *batch, row int) []byte {
	if b.kind[row] != rowPut {
		return nil
	}
	return j.encodeRow(b, row, b.columns[j.Keys:])
}

// match returns a table's stored row for the result's key, whose encoding is key, or nil.
func (j *joiner) match(table *store.Space, key []byte) []byte {
	if j.hasNullKey() {
		return nil
	}
	return storedRow(table, key)
}

// storedRow returns a table's row, or nil.
func storedRow(table *store.Space, key []byte) []byte {
	if stored, found := table.Get(key); found {
		return stored
	}
	return nil
}

func (o *lookupJoin) lookUp(b *batch, row int) {
	if b.kind[row] != rowPut {
		o.c.count(NullValue)
		return
	}
	if o.past != nil {
		o.joined.note(b.key[row], b.time[row])
	}
	o.setRow(leftSide, b, row)
	stored := o.rowAt(b.key[row], b.time[row])
	switch {
	case stored != nil:
	case o.hasNullKey() && !o.LeftOuter:
		o.c.count(NullKey)
		return
	default:
		o.miss(b.key[row], b.time[row])
		if !o.LeftOuter {
			return
		}
	}
	if decodeRow(o.sides[rightSide], stored) > b.time[row] && !o.Current {
		o.c.count(JoinUsedNewer)
	}
	if o.Compared > 0 && stored != nil && !o.comparedAreEqual() {
		o.c.count(JoinMissed)
		if !o.LeftOuter {
			return
		}
		o.pad(rightSide)
	}
	o.c.emit(rowPut, b.time[row], b.headers[row], o.result)
}

// comparedAreEqual reports whether the result satisfies the equalities of plan.Join.Compared.
func (j *joiner) comparedAreEqual() bool {
	left, right, columns := j.sides[leftSide], j.sides[rightSide], j.c.stage.Columns
	for i := 1; i <= j.Compared; i++ {
		if l, r := left[len(left)-i], right[len(right)-i]; l.Null || !function.Equal(columns[len(columns)-i].Type, l, r) {
			return false
		}
	}
	return true
}

// rowAt returns the row that the result's key had at a time, or nil. If nothing that old is known about
// the key, it returns the oldest row that is known, unless that row was only read ahead.
func (o *lookupJoin) rowAt(key []byte, time int64) []byte {
	current := o.match(o.table, key)
	if o.Current {
		return current
	}
	doubted := o.mayLackRow(key, current, time) && !o.hasNullKey()
	if doubted {
		o.c.incidents[BeforeCompaction]++
	}
	if o.mayLackMerged(key, current, time) && !o.hasNullKey() {
		o.c.incidents[MergedPast]++
	}
	if since, _ := cutTime(current); current != nil && since <= time && o.past == nil || o.hasNullKey() {
		return current
	}
	row, steps := o.versions.rowAt(key, current, time)
	o.work += steps
	since, _ := cutTime(row)
	if o.c.plan.Settings.TableFirst || row != nil && since <= time {
		return row
	}
	if !doubted && o.precedesOldestRow(key, current, time) {
		o.c.incidents[BeforeOldestRow]++
	}
	switch {
	case time < o.versions.forgotten:
		o.c.missedPast(errRowForgotten)
		if row != nil { // most keys without a row never had one
			o.c.incidents[MissedPast]++
		}
	case since > o.passed.time:
		return nil
	}
	return row
}

// precedesOldestRow reports whether the first record that was read of a key is later than a time, and may have
// replaced others: it is from the time of a compaction that the source has met, or is old enough for one.
func (o *lookupJoin) precedesOldestRow(key, current []byte, time int64) bool {
	oldest, _, _ := o.versions.seek(key, current, time)
	first := oldest.until // of a tombstone, or 0
	if len(oldest.row) > 0 {
		first, _ = cutTime(oldest.row)
	}
	return oldest.earlier == 0 && time < first && (first <= o.lost.rows || first < o.c.now-compactableAge)
}

// missesOf sets o.slot to that of a key, and returns what is remembered of the key's misses.
func (o *lookupJoin) missesOf(key []byte) (hash uint32, misses, latest int64) {
	hash = crc32.ChecksumIEEE(key) // the exchange's hash has the same remainder for all keys of a task
	binary.BigEndian.PutUint16(o.slot[:], uint16(hash%missSlots))
	var stored [3]types.Value
	readValues(stored[:], storedRow(o.misses, o.slot[:]))
	if stored[0].Int != int64(hash) {
		return hash, 0, 0
	}
	return hash, stored[1].Int, stored[2].Int
}

func (o *lookupJoin) miss(key []byte, time int64) {
	o.c.count(JoinMissed)
	if o.match(o.table, key) != nil {
		o.c.count(JoinRowNewer)
		return
	}
	hash, misses, latest := o.missesOf(key)
	o.stored = o.stored[:0]
	for _, n := range [...]int64{int64(hash), misses + 1, max(latest, time)} {
		o.stored = types.AppendValue(o.stored, types.Value{Int: n})
	}
	o.misses.Put(o.slot[:], o.stored)
}

func (o *lookupJoin) change(b *batch, row int) {
	change := rowVersion{key: b.key[row], until: b.time[row]}
	if o.Superseded {
		change.claim = Claim{Time: b.columns[o.Keys].Ints[row], Partition: b.columns[o.Keys+1].Ints[row]}
		if b.columns[o.Keys+2].At(row).Int != 0 {
			o.insert(change, b, row)
			return
		}
	}
	if o.past != nil {
		if o.joined.hasPassed(b.key[row], b.time[row]) {
			o.c.incidents[Overtaken]++
		}
		if !o.correct(b, row) {
			return
		}
	} else if o.c.plan.LooksUpPast(o.c.stage) {
		change.row = storedRow(o.table, change.key)
		o.versions.add(change, b.kind[row] != rowPut)
	}
	o.keep(o.table, b, row)
	if b.kind[row] != rowPut {
		return
	}
	if _, misses, latest := o.missesOf(b.key[row]); misses > 0 {
		o.misses.Delete(o.slot[:])
		if b.time[row] > latest {
			o.c.counters[JoinRowNewer] += misses
		}
	}
}

// insert handles a change that was read after a later one of its key from another partition.
func (o *lookupJoin) insert(change rowVersion, b *batch, row int) {
	if !o.versions.insert(change, o.changedRow(b, row), storedRow(o.table, change.key)) {
		o.c.count(Late)
	}
}

// tableJoin joins two tables on their keys.
type tableJoin struct {
	*joiner
	immediate
	tables [2]*store.Space
	// past has nils without plan.Join.Corrections.
	past    [2]*timelines
	deleted deletions
}

func newTableJoin(j *joiner, position []byte) *tableJoin {
	o := &tableJoin{joiner: j, deleted: newDeletions(j.c)}
	for side := range o.tables {
		o.tables[side] = j.c.state.Space(side)
		if j.Corrections {
			o.past[side], position = newTimelines(j.c, pastRowsSpace+2*side, position)
		}
	}
	return o
}

func (o *tableJoin) appendPosition(dst []byte) []byte {
	return o.past[rightSide].appendPosition(o.past[leftSide].appendPosition(dst))
}

func (o *tableJoin) process(side int, b *batch) (taken int, err error) {
	return o.c.eachChange(b, func(row int) { o.change(side, b, row) }), nil
}

// hasResult reports whether a key has a result, given which sides have a row for it.
func (o *tableJoin) hasResult(side int, own, other bool) bool {
	return own && other || own && o.outer[side] || other && o.outer[1-side]
}

func (o *tableJoin) change(side int, b *batch, row int) {
	time := b.time[row]
	if o.Corrections {
		time = o.correct(side, b, row)
		if time == noTime {
			return
		}
	}
	key, isPut := b.key[row], b.kind[row] == rowPut
	before, other := storedRow(o.tables[side], key), storedRow(o.tables[1-side], key)
	o.emitChange(side, b, row, before, other, time, 0)
	o.keep(o.tables[side], b, row)
	if before == nil && !isPut || o.hasNullKey() {
		return
	}
	if other == nil {
		o.deleted.checkOrder(side, key, time)
	}
	if !isPut {
		o.deleted.note(side, key, time)
	}
}

// emitChange emits the result of a change on one side, given the stored rows of that side and of the other.
// until is the end of a correction, or 0.
func (o *tableJoin) emitChange(side int, b *batch, row int, before, other []byte, time, until int64) {
	o.setRow(side, b, row)
	if o.hasNullKey() {
		other = nil
	}
	time = max(time, decodeRow(o.sides[1-side], other))
	o.c.checkOrder(b.time[row], time)
	emit := func(kind rowKind) {
		if o.Corrections {
			o.result[o.Keys] = types.Value{Int: until}
		}
		if o.Compared > 0 && !o.comparedAreEqual() {
			o.pad(rightSide)
		}
		o.c.emit(kind, time, b.headers[row], o.result)
	}
	isPut, hadResult := b.kind[row] == rowPut, o.hasResult(side, len(before) > 0, len(other) > 0)
	if hadResult && o.Previous {
		decodeRow(o.sides[side], before)
		emit(rowPrevious)
		o.setRow(side, b, row)
		if o.Compared > 0 { // emit may have padded it
			decodeRow(o.sides[1-side], other)
		}
	}
	if !isPut {
		o.pad(side)
	}
	if o.hasResult(side, isPut, len(other) > 0) {
		emit(rowPut)
	} else if hadResult {
		o.pad(1 - side)
		emit(rowDelete)
	}
}
