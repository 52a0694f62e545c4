package exec

import (
	"bytes"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/store"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// candidates runs a plan.Resolve that follows a symmetric join. When a row moves from one value of the join's key
// to another, one task deletes its result and another puts it, in either order. A delete therefore removes only
// the result for its own value:
//
//	put (7, ann)   put (7, bob)   delete (7, ann)      the key 7 has:  ann   bob   bob
//	put (7, ann)   delete (7, ann)   put (7, bob)                      ann   -     bob
//
// Each task of the join sends its changes in order, so a key has at most one candidate for each task, and at most
// one in all once they have caught up. Nothing is kept of a deleted key.
type candidates struct {
	immediate
	c    *taskContext
	step *plan.Resolve
	// lists holds each key's candidates, the newest last. A candidate is the columns after the key.
	lists *store.Space

	result          []types.Value
	changed, stored []byte // buffers
}

func newCandidates(c *taskContext, step *plan.Step) *candidates {
	return &candidates{c: c, step: step.Resolve, lists: c.state.Space(lastResultsSpace), result: make([]types.Value, len(step.Columns))}
}

func (*candidates) appendPosition(dst []byte) []byte { return dst }

func (o *candidates) process(_ int, b *batch) (taken int, err error) {
	return o.c.eachChange(b, func(row int) { o.change(b, row) }), nil
}

func (o *candidates) change(b *batch, row int) {
	key, list := b.key[row], storedRow(o.lists, b.key[row])
	o.update(list, b, row)
	emit := func(kind rowKind, candidate []byte) {
		readValues(o.result[:o.step.Keys], key)
		readValues(o.result[o.step.Keys:], candidate)
		o.c.emit(kind, b.time[row], b.headers[row], o.result)
	}
	if before, after := lastCandidate(list), lastCandidate(o.stored); !bytes.Equal(before, after) {
		if before != nil && o.step.Previous {
			emit(rowPrevious, before)
		}
		if after != nil {
			emit(rowPut, after)
		} else {
			emit(rowDelete, before)
		}
	}
	if len(o.stored) > 0 {
		o.lists.Put(key, o.stored)
	} else {
		o.lists.Delete(key)
	}
}

// update sets o.stored to a list with a row's candidate added, replaced or removed.
func (o *candidates) update(list []byte, b *batch, row int) {
	columns := b.columns[o.step.Keys:]
	o.changed = appendKey(o.changed[:0], columns[:o.step.JoinKeys], row)
	joinKey, pending := o.changed, b.kind[row] == rowPut
	o.changed = appendValues(o.changed, columns[o.step.JoinKeys:], row)
	for o.stored = o.stored[:0]; len(list) > 0; {
		var candidate []byte
		candidate, list = cutSized(list)
		if !bytes.HasPrefix(candidate, joinKey) {
			o.stored = codec.AppendBytes(o.stored, candidate)
		} else if pending {
			o.stored, pending = codec.AppendBytes(o.stored, o.changed), false
		}
	}
	if pending {
		o.stored = codec.AppendBytes(o.stored, o.changed)
	}
}

// lastCandidate returns the candidate that is its key's row, or nil.
func lastCandidate(list []byte) (last []byte) {
	for len(list) > 0 {
		last, list = cutSized(list)
	}
	return last
}

func (o *candidates) bufferBytes(free bool) int {
	if free {
		clear(o.result)
	}
	return release(free, &o.changed, &o.stored)
}
