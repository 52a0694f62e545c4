package expr

import (
	"errors"
	"slices"

	"github.com/polylog-mq/polylog/internal/sql/function"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

var (
	errTooMuchWork = errors.New("the lambdas do too much work for one row; nest fewer of them, or use shorter arrays")
	errRepeatedKey = errors.New("TRANSFORM gives two entries of the map the same key")
)

// capture is a column or variable of the enclosing frame, which has one value for all elements.
type capture struct {
	output
	source evaluator
	from   *types.Vector // the result of source
	value  types.Value
}

func (e *capture) eval(f *frame, rows []int) *types.Vector {
	out := e.reset(f)
	for _, row := range rows {
		out.Set(row, e.value)
	}
	return out
}

// lambda is TRANSFORM, FILTER or REDUCE. Its operands are the collection and the initial state.
// For one row at a time, it loads the elements into params and runs the bodies in its own frame.
type lambda struct {
	operands
	op       Op
	bodies   operands
	params   []*types.Vector
	captures []*capture
	cost     int // steps per element, without those for bytes
	steps    int // what frame.steps points to, if no lambda encloses this one

	frame *frame
	arena types.Arena // reset for each batch of elements
	rows  []int       // 0, 1, 2, ...
	keys  keyList
	// states alternate in holding REDUCE's state, which has to outlive the arena.
	states [2][]byte
}

func (e *lambda) eval(f *frame, rows []int) *types.Vector {
	args, out := e.evalAll(f, rows), e.reset(f)
	for _, c := range e.captures {
		c.from = c.source.eval(f, rows)
	}
	for _, row := range rows {
		allowed, shared := maxLambdaSteps, f.context.Steps
		if shared != nil {
			allowed = min(allowed, max(*shared, 0))
		}
		e.steps, e.frame.steps = allowed, f.steps
		if f.steps == nil {
			e.frame.steps = &e.steps
		}
		for _, c := range e.captures {
			c.value = c.from.At(row)
		}
		switch collection := args[0].At(row); {
		case e.op == OpReduce:
			out.Set(row, e.reduce(f, row, collection.Bytes, args[1].At(row)))
		case collection.Null:
			out.Null[row] = true
		default:
			b, err := e.collect(f, row, collection.Bytes)
			out.Set(row, f.keep(row, b, err))
		}
		if shared != nil {
			*shared -= allowed - max(e.steps, 0) // nothing, if a lambda encloses this one
		}
	}
	return out
}

// load reads up to limit elements or entries into params, and returns the bytes after them.
func load(params []*types.Vector, rest []byte, limit int) []byte {
	for _, param := range params {
		param.Reset(param.Type, 0)
	}
	for ; limit > 0 && len(rest) > 0; limit-- {
		for _, param := range params {
			var v types.Value
			v, rest = types.ReadValue(rest)
			param.Append(v)
		}
	}
	return rest
}

// run computes the bodies for the loaded elements, which belong to the given row of outer.
func (e *lambda) run(outer *frame, row int) ([]*types.Vector, error) {
	f, n, cost := e.frame, e.params[0].Len(), e.cost
	for _, c := range e.captures {
		cost += len(c.value.Bytes) / bytesPerStep
	}
	*f.steps -= n * cost
	if *f.steps < 0 {
		return nil, errTooMuchWork
	}
	for len(e.rows) < n {
		e.rows = append(e.rows, len(e.rows))
	}
	e.arena.Reset()
	f.start(&outer.context, &e.arena, n, maxLambdaBytes)
	f.context.Steps = f.steps
	results := e.bodies.evalAll(f, e.rows[:n])
	*f.steps -= e.arena.Size() / bytesPerStep
	for _, failed := range f.failures {
		if !failed.recovered {
			return nil, failed.err
		}
	}
	if last := len(outer.failures) - 1; len(f.failures) > 0 && (last < 0 || outer.failures[last].row != row) {
		outer.failures = append(outer.failures, failure{row: row, err: f.failures[0].err, recovered: true})
	}
	return results, nil
}

// collect builds the result of TRANSFORM or FILTER in the free space of the outer arena.
func (e *lambda) collect(f *frame, row int, rest []byte) ([]byte, error) {
	b := f.context.Arena.Begin()
	for len(rest) > 0 {
		rest = load(e.params, rest, types.BatchRows)
		results, err := e.run(f, row)
		if err != nil {
			return nil, err
		}
		kept := results
		if e.op == OpFilter {
			kept = e.params
		}
		for i := range e.params[0].Len() {
			if e.op == OpFilter && !isTrue(results[0], i) {
				continue
			}
			for _, v := range kept {
				b = types.AppendValue(b, v.At(i))
			}
			if len(b) > types.MaxValueBytes {
				return nil, function.ErrTooLarge
			}
		}
	}
	if e.op == OpTransform && e.t.Kind == types.Map && e.repeatsKey(b) {
		return nil, errRepeatedKey
	}
	return b, nil
}

func (e *lambda) repeatsKey(entries []byte) bool {
	e.keys.values = e.keys.values[:0]
	for len(entries) > 0 {
		key, rest := types.ReadValue(entries)
		_, entries = types.ReadValue(rest)
		e.keys.values = append(e.keys.values, key)
	}
	return slices.Contains(e.keys.repeatedLater(e.t.Key), true)
}

// reduce returns NULL if the initial state is NULL, and that state if the collection is NULL.
func (e *lambda) reduce(f *frame, row int, rest []byte, state types.Value) types.Value {
	if state.Null {
		return state
	}
	for turn := 0; len(rest) > 0; turn ^= 1 {
		rest = load(e.params[1:], rest, 1)
		e.params[0].Reset(e.t, 1)
		e.params[0].Set(0, state)
		results, err := e.run(f, row)
		if err != nil {
			return f.keep(row, nil, err)
		}
		state = results[0].At(0)
		if len(state.Bytes) > 0 {
			e.states[turn] = append(e.states[turn][:0], state.Bytes...)
			state.Bytes = e.states[turn]
			*e.frame.steps -= len(state.Bytes) / bytesPerStep
		}
	}
	if len(state.Bytes) == 0 {
		return state
	}
	return f.keep(row, append(f.context.Arena.Begin(), state.Bytes...), nil)
}
