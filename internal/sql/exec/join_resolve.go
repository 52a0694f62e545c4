package exec

import (
	"bytes"
	"encoding/binary"

	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/store"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// The key spaces of a resolver: see docs/format/sql-state.md.
const (
	lastResultsSpace = iota
	deletionsSpace
	pastResultsSpace // and the next
)

// The states of a left key in a resolver. The numbers are stored.
const (
	leftDeleted = iota
	leftUnmatched
	leftJoined
)

// resolver is the second half of a join on a foreign key. When a left row moves to another foreign
// key, results of its old version may still be on their way from the old key's task.
type resolver struct {
	c    *taskContext
	step *plan.Resolve
	// last holds each left key's state, and the version of its last result.
	last *store.Space
	// deletions is a queue of deleted left keys, numbered from first up to end. A key is forgotten once
	// all senders have processed its deletion, since none can then send a result of an older version.
	deletions  *store.Space
	first, end uint64
	// source is the stage that reads the left table.
	source int
	// past is nil without plan.Resolve.Corrections.
	past *timelines

	result         []types.Value
	stored, number []byte // buffers
}

// leftVersion identifies a change of the left table: see plan.Latest. Its number orders a key's changes.
type leftVersion struct {
	number, partition, offset int64
}

// versionColumns is the number of columns that hold a leftVersion.
const versionColumns = 3

func newResolver(c *taskContext, step *plan.Step, position []byte) *resolver {
	var numbers [2]uint64
	position = readNumbers(numbers[:], position)
	latest := c.plan.Stages[c.stage.Inputs[0]].Inputs[leftSide]
	o := &resolver{
		c: c, step: step.Resolve, last: c.state.Space(lastResultsSpace), deletions: c.state.Space(deletionsSpace),
		first: numbers[0], end: numbers[1], source: c.plan.Stages[latest].Inputs[0],
		result: make([]types.Value, len(step.Columns)),
	}
	if o.step.Corrections {
		o.past, _ = newTimelines(c, pastResultsSpace, position)
	}
	return o
}

func (o *resolver) appendPosition(dst []byte) []byte {
	return o.past.appendPosition(appendNumbers(dst, o.first, o.end))
}

func (*resolver) advance(int64) {}

func (o *resolver) process(_ int, b *batch) (taken int, err error) {
	return o.c.eachChange(b, func(row int) { o.resolve(b, row) }), nil
}

// load copies what is kept of a stored result into o.result, and returns its state and version.
func (o *resolver) load(stored []byte) (state byte, version leftVersion, found bool) {
	if len(stored) == 0 {
		return leftDeleted, version, false
	}
	kept := o.result[o.step.Keys:]
	readValues(kept, stored[1:])
	return stored[0], leftVersion{kept[0].Int, kept[1].Int, kept[2].Int}, true
}

func (o *resolver) resolve(b *batch, row int) {
	key, time := b.key[row], b.time[row]
	stored := storedRow(o.last, key)
	if o.past != nil {
		stored = bytes.Clone(stored)
		time = o.correct(b, row, stored)
		if time == noTime {
			return
		}
	}
	stored = o.change(b, row, stored, time, 0)
	if stored == nil {
		return
	}
	o.last.Put(key, stored)
	if stored[0] == leftDeleted {
		o.number = binary.AppendUvarint(o.number[:0], o.end)
		o.deletions.Put(o.number, key)
		o.end++
	}
}

// change replaces a stored result, or no bytes, from a time on. until is the end of a correction, or 0. It
// returns the result to store, or nil if the row is out of date.
func (o *resolver) change(b *batch, row int, stored []byte, time, until int64) (after []byte) {
	keys, key, state := o.step.Keys, b.key[row], byte(leftUnmatched)
	version := leftVersion{b.columns[keys].Ints[row], b.columns[keys+1].Ints[row], b.columns[keys+2].Ints[row]}
	if b.kind[row] == rowPut {
		state = leftJoined
	} else if version.partition < 0 {
		state, version.partition = leftDeleted, ^version.partition
	}
	lastState, last, found := o.load(stored)
	if found && version.number < last.number {
		return nil
	}
	emit := func(kind rowKind) {
		if o.past != nil {
			o.result[keys+versionColumns] = types.Value{Int: until}
		}
		o.c.emit(kind, time, b.headers[row], o.result)
	}
	if lastState == leftJoined && o.step.Previous {
		readValues(o.result[:keys], key)
		emit(rowPrevious)
	}
	for i, column := range b.columns {
		o.result[i] = column.At(row)
	}
	o.result[keys+1].Int = version.partition
	if state == leftJoined || lastState == leftJoined || lastState == leftUnmatched && version != last {
		emit(b.kind[row])
	}
	kept := o.result[keys : keys+versionColumns]
	if state == leftJoined && o.step.Previous {
		kept = o.result[keys:]
	}
	o.stored = append(o.stored[:0], state)
	for _, v := range kept {
		o.stored = types.AppendValue(o.stored, v)
	}
	return o.stored
}

// resume forgets the deleted keys for which no result can come any more.
func (o *resolver) resume() (more bool, err error) {
	for work := 0; o.first < o.end; o.first++ {
		work++
		if work > silentWork {
			return true, nil
		}
		o.number = binary.AppendUvarint(o.number[:0], o.first)
		key := storedRow(o.deletions, o.number)
		if state, version, found := o.load(storedRow(o.last, key)); found && state == leftDeleted {
			if int64(o.c.mark.offset(TaskID{Stage: o.source, Index: int(version.partition)})) <= version.offset {
				break
			}
			o.last.Delete(key)
		}
		o.deletions.Delete(o.number)
	}
	return false, nil
}
