package exec

import (
	"encoding/binary"
	"fmt"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/expr"
	"github.com/polylog-mq/polylog/internal/sql/function"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

var errGroupTooLarge = fmt.Errorf("the aggregates of one group exceed %d bytes, so the row is left out: "+
	"collect fewer or smaller values, or use a window", types.MaxValueBytes)

// aggregateCall is one aggregate function of a query, with its state for the current group.
type aggregateCall struct {
	*function.Aggregate
	nodes    []*expr.Node
	distinct bool
	// counted is the column that a COUNT over a stream counts, or -1. A row with NULL there is skipped early.
	counted int
	args    []types.Value
	state   []byte
}

// group holds the group that an aggregation is working on, and is what the aggregations with and
// without windows share. A stored group is its timestamp, then the state of each call.
type group struct {
	c     *taskContext
	step  *plan.Aggregate
	calls []aggregateCall
	// time is the highest timestamp of the group's rows.
	time int64
	// result is the row to emit: the key, the window's bounds if there is a window, and the calls.
	result      []types.Value
	stored, key []byte // buffers
}

// newAggregation returns the operator of an Aggregate step.
func newAggregation(c *taskContext, step *plan.Step, position []byte) (operator, error) {
	g := &group{c: c, step: step.Aggregate, result: make([]types.Value, len(step.Columns))}
	for _, call := range g.step.Calls {
		bound, err := bindAggregate(call, g.step.OfTable, &c.plan.Settings)
		if err != nil {
			return nil, fmt.Errorf("preparing %s: %w", call.Function, err)
		}
		if g.step.Retract && !(g.step.OfTable && bound.CanRetract()) {
			return nil, plan.ErrUnknownStep
		}
		g.calls = append(g.calls, bound)
	}
	var n int
	c.functions.Sequence, n = binary.Varint(position)
	switch w := g.step.Window; {
	case w == nil:
		return newGroupBy(g, position[max(n, 0):]), nil
	case w.Advance == 0:
		return newSessions(g), nil
	default:
		return newWindows(g, position[max(n, 0):]), nil
	}
}

func bindAggregate(call plan.Call, ofTable bool, settings *plan.Settings) (aggregateCall, error) {
	args := make([]function.Arg, len(call.Args))
	for i, n := range call.Args {
		args[i].Type = n.Type
		if n.Op == expr.OpConstant {
			args[i].Const = new(n.Value())
		} else if n.Op != expr.OpColumn {
			return aggregateCall{}, plan.ErrUnknownStep
		}
	}
	resolve := function.ResolveAggregate
	if ofTable {
		resolve = function.ResolveOverTable
	}
	bound, err := resolve(call.Function, args)
	if err != nil {
		return aggregateCall{}, err
	}
	counted := -1
	switch call.Function {
	case "COUNT":
		if !ofTable && len(args) == 1 && args[0].Const == nil {
			counted = call.Args[0].Index
		}
	case "COLLECT_LIST":
		bound.Limit = settings.CollectListLimit
	case "COLLECT_SET":
		bound.Limit = settings.CollectSetLimit
	}
	return aggregateCall{
		Aggregate: bound,
		nodes:     call.Args,
		distinct:  call.Distinct,
		counted:   counted,
		args:      make([]types.Value, len(args)),
	}, nil
}

// appendPosition stores the number of rows so far, which orders them for LATEST_BY_OFFSET.
func (g *group) appendPosition(dst []byte) []byte {
	return binary.AppendVarint(dst, g.c.functions.Sequence)
}

// accepts reports whether a row belongs to a group, and counts it if it is dropped.
func (g *group) accepts(b *batch, row int) bool {
	if b.kind[row] == rowDelete {
		if !g.step.Retract {
			g.c.count(NullValue)
		}
		return false
	}
	for _, v := range b.columns[:g.step.Keys] {
		if v.Null[row] && !g.step.NullKeys {
			if b.kind[row] == rowPut {
				g.c.count(NullKey)
			} else {
				g.c.incidents[NullKeyRetracted]++
			}
			return false
		}
	}
	g.c.functions.Sequence++
	return true
}

// load makes a stored group the current one. No bytes are a group without rows.
func (g *group) load(stored []byte) {
	g.time, stored = cutTime(stored)
	for i := range g.calls {
		var state []byte
		state, stored = cutSized(stored)
		g.calls[i].state = append(g.calls[i].state[:0], state...)
	}
}

// cutTime returns the timestamp that a stored group or row begins with, and the bytes after it.
func cutTime(stored []byte) (time int64, rest []byte) {
	t, n := binary.Uvarint(stored)
	return int64(t), stored[max(n, 0):]
}

// cutSized returns the bytes that follow a length, and the bytes after those.
func cutSized(stored []byte) (part, rest []byte) {
	size, n := binary.Uvarint(stored)
	if n <= 0 || size > uint64(len(stored)-n) {
		return nil, nil
	}
	return stored[n : n+int(size)], stored[n+int(size):]
}

// encode returns the current group as it is stored, which is valid until the next call. It
// reports a group that is too large to store, and returns false.
func (g *group) encode() (stored []byte, ok bool) {
	g.stored = binary.AppendUvarint(g.stored[:0], uint64(g.time))
	for i := range g.calls {
		g.stored = codec.AppendBytes(g.stored, g.calls[i].state)
	}
	if len(g.stored) > types.MaxValueBytes {
		g.c.failed(errGroupTooLarge)
		return nil, false
	}
	return g.stored, true
}

// distinctValues remembers the arguments that the DISTINCT calls of the current group have seen.
type distinctValues interface {
	// see counts one more row, or with change -1 one less, that has the encoded arguments. It
	// reports whether that was the first such row, or the last.
	see(call int, args []byte, change int) bool
}

// apply adds a row to the current group, or with change -1 retracts it.
func (g *group) apply(b *batch, row, change int, seen distinctValues) {
	g.time = max(g.time, b.time[row])
	for i := range g.calls {
		call := &g.calls[i]
		if call.counted >= 0 && b.columns[call.counted].Null[row] {
			continue
		}
		for j, n := range call.nodes {
			if n.Op == expr.OpColumn {
				b.columns[n.Index].Load(&call.args[j], row)
			} else {
				call.args[j] = n.Value()
			}
		}
		if call.distinct {
			g.key = g.key[:0]
			for j, n := range call.nodes {
				g.key = function.Canonical(g.key, n.Type, call.args[j])
			}
			if !seen.see(i, g.key, change) {
				continue
			}
		}
		g.applyArgs(call, change)
	}
}

func (g *group) applyArgs(call *aggregateCall, change int) {
	var err error
	if change > 0 {
		call.state, err = call.Add(&g.c.functions, call.state, call.args)
	} else {
		call.state, err = call.Retract(&g.c.functions, call.state, call.args)
	}
	if err != nil {
		g.c.failed(err)
	}
}

// setKey sets the key columns of the result from an encoded key, and returns the bytes after it.
func (g *group) setKey(key []byte) (rest []byte) { return readValues(g.result[:g.step.Keys], key) }

// setWindow sets the window's bounds in the result.
func (g *group) setWindow(start, end int64) {
	g.result[g.step.Keys], g.result[g.step.Keys+1] = types.Value{Int: start}, types.Value{Int: end}
}

// emitPut emits the current group. If the plan asks for previous rows, the group as it was stored
// before comes first, unless that is nil.
func (g *group) emitPut(before []byte, headers record.Headers) {
	g.emitPrevious(before, g.time, headers)
	values := g.result[len(g.result)-len(g.calls):]
	for i := range g.calls {
		var err error
		if values[i], err = g.calls[i].Value(&g.c.functions, g.calls[i].state); err != nil {
			g.c.failed(err)
		}
	}
	g.c.emit(rowPut, g.time, headers, g.result)
	g.c.functions.Arena.Reset() // or it would hold a large result once for each row of the batch
}

// emitDelete emits the deletion of a stored group, with that group's timestamp.
func (g *group) emitDelete(stored []byte, headers record.Headers) {
	time, _ := cutTime(stored)
	g.emitPrevious(stored, time, headers)
	for i := len(g.result) - len(g.calls); i < len(g.result); i++ {
		g.result[i] = types.NullValue
	}
	g.c.emit(rowDelete, time, headers, g.result)
}

func (g *group) emitPrevious(stored []byte, time int64, headers record.Headers) {
	if !g.step.Previous || g.step.Final || stored == nil {
		return
	}
	_, stored = cutTime(stored)
	values := g.result[len(g.result)-len(g.calls):]
	for i := range g.calls {
		var state []byte
		state, stored = cutSized(stored)
		values[i], _ = g.calls[i].Value(&g.c.functions, state) // a failure was reported when this was the result
	}
	g.c.emit(rowPrevious, time, headers, g.result)
}

// bufferBytes implements bufferHolder. No group is current between steps.
func (g *group) bufferBytes(free bool) int {
	n := release(free, &g.stored, &g.key)
	for i := range g.calls {
		n += release(free, &g.calls[i].state)
		if free {
			clear(g.calls[i].args)
		}
	}
	if free {
		clear(g.result)
	}
	return n
}
