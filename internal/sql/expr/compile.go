package expr

import (
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/sql/function"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// compiler creates the evaluators of one frame.
type compiler struct {
	// variables are those declared in this frame, from the outermost on.
	variables []*variable
	// In a lambda's body, outer compiles the enclosing frame, and captures lists the values
	// that the body reads from it.
	outer    *compiler
	captures []*capture
}

func (c *compiler) compile(n *Node) (evaluator, error) {
	switch n.Op {
	case OpConstant:
		return &constant{output: output{t: n.Type}, value: n.Value()}, nil
	case OpColumn, OpVariable:
		return c.reference(n)
	case OpLet:
		return c.let(n)
	case OpIn:
		return c.in(n)
	case OpTransform, OpFilter, OpReduce:
		return c.lambda(n)
	default:
	}
	o, err := c.operands(n.Type, n.Args)
	if err != nil {
		return nil, err
	}
	switch n.Op {
	case OpCall:
		return c.call(n, o)
	case OpCast:
		if s, _ := function.PostgresCast(n.Args[0].Type, n.Type); n.Postgres && s != nil {
			return &call{operands: o, scalar: s}, nil
		}
		return newCast(o, n.Args[0].Type)
	case OpAnd:
		return &logical{operands: o}, nil
	case OpOr:
		return &logical{operands: o, decisive: 1}, nil
	case OpNot:
		return &not{o}, nil
	case OpIsNull:
		return &isNull{o}, nil
	case OpCase:
		return &choice{operands: o}, nil
	case OpCoalesce:
		return &coalesce{operands: o}, nil
	case OpField:
		return &field{operands: o, index: n.Index}, nil
	case OpSubscript:
		return &subscript{o}, nil
	case OpBuild:
		for i, part := range n.Args {
			if len(part.Args) > 0 { // a part that fails is NULL, and the others stay
				o.args[i] = &coalesce{operands: operands{output: output{t: part.Type}, args: []evaluator{o.args[i]}}}
			}
		}
		return &build{operands: o}, nil
	default:
		return nil, fmt.Errorf("the plan uses the operation %q, which this release does not have", n.Op)
	}
}

func (c *compiler) operands(t *types.Type, nodes []*Node) (o operands, err error) {
	o = operands{output: output{t: t}, args: make([]evaluator, len(nodes)), vectors: make([]*types.Vector, len(nodes))}
	for i, n := range nodes {
		if o.args[i], err = c.compile(n); err != nil {
			break
		}
	}
	return o, err
}

func (c *compiler) reference(n *Node) (evaluator, error) {
	for _, v := range slices.Backward(c.variables) {
		if n.Op == OpVariable && v.index == n.Index {
			return v, nil
		}
	}
	switch {
	case c.outer != nil:
		source, err := c.outer.reference(n)
		captured := &capture{output: output{t: n.Type}, source: source}
		c.captures = append(c.captures, captured)
		return captured, err
	case n.Op == OpVariable:
		return nil, fmt.Errorf("the plan uses variable %d outside its lambda", n.Index)
	}
	return column(n.Index), nil
}

func (c *compiler) let(n *Node) (_ evaluator, err error) {
	e := &let{variable: &variable{index: n.Index}}
	if e.value, err = c.compile(n.Args[0]); err != nil {
		return nil, err
	}
	c.variables = append(c.variables, e.variable)
	e.body, err = c.compile(n.Args[1])
	c.variables = c.variables[:len(c.variables)-1]
	return e, err
}

func (c *compiler) in(n *Node) (_ evaluator, err error) {
	e, computed := &in{}, []*Node{n.Args[0]}
	for _, arg := range n.Args[1:] {
		if arg.Op == OpConstant {
			e.constants = append(e.constants, arg.Value())
		} else {
			computed = append(computed, arg)
		}
	}
	e.compare = func(a, b types.Value) int { return function.Compare(n.Args[0].Type, a, b) }
	slices.SortFunc(e.constants, e.compare)
	e.operands, err = c.operands(n.Type, computed)
	if n.Postgres {
		return &threeValuedIn{e}, err
	}
	return e, err
}

func (c *compiler) call(n *Node, o operands) (evaluator, error) {
	s, err := function.Resolve(n.Function(), Arguments(n.Args))
	if err != nil {
		return nil, err
	}
	arithmetic := len(n.Name) == 1 && n.Type.Numeric()
	o.t = s.Result
	e := &call{operands: o, scalar: s, refuseNull: arithmetic && c.outer != nil}
	if s.Result.Equal(n.Type) {
		return e, nil
	}
	// The result's type can depend on which arguments are constant, but the plan has fixed it.
	return newCast(operands{output: output{t: n.Type}, args: []evaluator{e}, vectors: make([]*types.Vector, 1)}, s.Result)
}

func newCast(o operands, from *types.Type) (evaluator, error) {
	s, err := function.Cast(from, o.t)
	return &call{operands: o, scalar: s}, err
}

func (c *compiler) lambda(n *Node) (_ evaluator, err error) {
	e, inner := &lambda{op: n.Op, frame: newFrame()}, &compiler{outer: c}
	values, params := 1, []*types.Type{n.Args[0].Type.Key, n.Args[0].Type.Elem}
	if params[0] == nil {
		params = params[1:]
	}
	if n.Op == OpReduce {
		values, params = 2, append([]*types.Type{n.Type}, params...)
	}
	for i, t := range params {
		e.params = append(e.params, &types.Vector{Type: t})
		inner.variables = append(inner.variables, &variable{index: n.Index + i, vector: e.params[i]})
	}
	if e.operands, err = c.operands(n.Type, n.Args[:values]); err != nil {
		return nil, err
	}
	for _, body := range n.Args[values:] {
		e.cost += body.size()
	}
	e.bodies, err = inner.operands(nil, n.Args[values:])
	e.captures = inner.captures
	return e, err
}
