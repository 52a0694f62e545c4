package exec

import (
	"encoding/binary"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/store"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// The key spaces of a resolver: see docs/format/sql-state.md.
const (
	lastResultsSpace = iota
	deletionsSpace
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
	first, n := binary.Uvarint(position)
	end, _ := binary.Uvarint(position[max(n, 0):])
	latest := c.plan.Stages[c.stage.Inputs[0]].Inputs[leftSide]
	return &resolver{
		c: c, step: step.Resolve, last: c.state.Space(lastResultsSpace), deletions: c.state.Space(deletionsSpace),
		first: first, end: end, source: c.plan.Stages[latest].Inputs[0],
		result: make([]types.Value, len(step.Columns)),
	}
}

func (o *resolver) appendPosition(dst []byte) []byte {
	return codec.AppendUvarint(codec.AppendUvarint(dst, o.first), o.end)
}

func (*resolver) advance(int64) {}

func (o *resolver) process(_ int, b *batch) (taken int, err error) {
	return o.c.eachChange(b, func(row int) { o.resolve(b, row) }), nil
}

// load copies what is kept of a key's last result into o.result, and returns its state and version.
func (o *resolver) load(key []byte) (state byte, version leftVersion, found bool) {
	stored, found := o.last.Get(key)
	if !found {
		return leftDeleted, version, false
	}
	kept := o.result[o.step.Keys:]
	readValues(kept, stored[1:])
	return stored[0], leftVersion{kept[0].Int, kept[1].Int, kept[2].Int}, true
}

func (o *resolver) resolve(b *batch, row int) {
	keys, key, state := o.step.Keys, b.key[row], byte(leftUnmatched)
	version := leftVersion{b.columns[keys].Ints[row], b.columns[keys+1].Ints[row], b.columns[keys+2].Ints[row]}
	if b.kind[row] == rowPut {
		state = leftJoined
	} else if version.partition < 0 {
		state, version.partition = leftDeleted, ^version.partition
	}
	lastState, last, found := o.load(key)
	if found && version.number < last.number {
		return
	}
	if lastState == leftJoined && o.step.Previous {
		readValues(o.result[:keys], key)
		o.c.emit(rowPrevious, b.time[row], b.headers[row], o.result)
	}
	for i, column := range b.columns {
		o.result[i] = column.At(row)
	}
	o.result[keys+1].Int = version.partition
	if state == leftJoined || lastState == leftJoined || lastState == leftUnmatched && version != last {
		o.c.emit(b.kind[row], b.time[row], b.headers[row], o.result)
	}
	kept := o.result[keys : keys+versionColumns]
	if state == leftJoined && o.step.Previous {
		kept = o.result[keys:]
	}
	o.stored = append(o.stored[:0], state)
	for _, v := range kept {
		o.stored = types.AppendValue(o.stored, v)
	}
	if o.last.Put(key, o.stored); state == leftDeleted {
		o.number = binary.AppendUvarint(o.number[:0], o.end)
		o.deletions.Put(o.number, key)
		o.end++
	}
}

// resume forgets the deleted keys for which no result can come any more.
func (o *resolver) resume() (more bool, err error) {
	for work := 0; o.first < o.end; o.first++ {
		if work++; work > silentWork {
			return true, nil
		}
		o.number = binary.AppendUvarint(o.number[:0], o.first)
		key := storedRow(o.deletions, o.number)
		if state, version, found := o.load(key); found && state == leftDeleted {
			if int64(o.c.mark.offset(TaskID{Stage: o.source, Index: int(version.partition)})) <= version.offset {
				break
			}
			o.last.Delete(key)
		}
		o.deletions.Delete(o.number)
	}
	return false, nil
}
