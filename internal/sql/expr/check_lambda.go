package expr

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// sumPrecision is the least precision of a DECIMAL state that REDUCE has to widen.
const sumPrecision = 38

// lambdaCall is a call of TRANSFORM, FILTER or REDUCE whose first argument has been checked.
type lambdaCall struct {
	*syntax.Call
	collection *Node
	// params are the types of an array's element, or of a map's key and value.
	params []*types.Type
	usage  string
}

// startLambdaCall checks the collection. The usages show the call for an array and for a map.
func (c *checker) startLambdaCall(e *syntax.Call, arrayUsage, mapUsage string) lambdaCall {
	if len(e.Args) == 0 {
		fail(e, "%s needs arguments; write %s or %s", e.Name, arrayUsage, mapUsage)
	}
	c.pg.Lacks(e.Name)
	n := c.fold(c.check(e.Args[0]))
	if n.Type.Kind == types.Map {
		return lambdaCall{e, n, []*types.Type{n.Type.Key, n.Type.Elem}, mapUsage}
	}
	if n.Type.Kind != types.Array {
		fail(e.Args[0], "%s applies to an ARRAY or a MAP, but this is of type %s", e.Name, n.Type)
	}
	return lambdaCall{e, n, []*types.Type{n.Type.Elem}, arrayUsage}
}

func (l lambdaCall) requireArgs(n int) {
	if len(l.Args) != n {
		fail(l, "%s takes %d arguments here; write %s", l.Name, n, l.usage)
	}
}

// body checks the lambda that is argument i, given the types of its parameters.
func (c *checker) body(l lambdaCall, i int, params []*types.Type) *Node {
	lambda, ok := l.Args[i].(*syntax.Lambda)
	if !ok || len(lambda.Params) != len(params) {
		fail(l.Args[i], "this argument does not have the form that %s needs; write %s", l.Name, l.usage)
	}
	outer := len(c.variables)
	for j, name := range lambda.Params {
		if slices.Contains(lambda.Params[:j], name) {
			fail(lambda, "the lambda has two parameters named %s; rename one", syntax.FormatName(name))
		}
		c.variables = append(c.variables, types.Field{Name: name, Type: params[j]})
	}
	body := c.fold(c.check(lambda.Body))
	c.variables = c.variables[:outer]
	return body
}

func (c *checker) transform(e *syntax.Call) *Node {
	l := c.startLambdaCall(e, "TRANSFORM(array, x => value)", "TRANSFORM(map, (k, v) => key, (k, v) => value)")
	l.requireArgs(1 + len(l.params))
	n := &Node{Op: OpTransform, Index: len(c.variables), Args: []*Node{l.collection}}
	for i := range l.params {
		body := c.body(l, 1+i, l.params)
		if body.Type.Kind == types.Null {
			fail(e.Args[1+i], "the lambda's result has no type; write CAST(NULL AS type)")
		}
		n.Args = append(n.Args, body)
	}
	n.Type = types.ArrayOf(n.Args[1].Type)
	if len(l.params) == 2 {
		n.Type = types.MapOf(n.Args[1].Type, n.Args[2].Type)
	}
	return n
}

func (c *checker) filter(e *syntax.Call) *Node {
	l := c.startLambdaCall(e, "FILTER(array, x => condition)", "FILTER(map, (k, v) => condition)")
	l.requireArgs(2)
	body := c.condition(e.Args[1], c.body(l, 1, l.params), "the lambda of FILTER")
	return &Node{Op: OpFilter, Type: l.collection.Type, Index: len(c.variables), Args: []*Node{l.collection, body}}
}

// reduce gives the state the type of its initial value, widened once if the lambda's result needs it.
func (c *checker) reduce(e *syntax.Call) *Node {
	l := c.startLambdaCall(e, "REDUCE(array, initial, (state, x) => state)", "REDUCE(map, initial, (state, k, v) => state)")
	l.requireArgs(3)
	initial := c.check(e.Args[1])
	t := initial.Type
	body := c.body(l, 2, append([]*types.Type{t}, l.params...))
	if wider := commonOrFail(e.Args[2], t, body.Type, "the state of REDUCE"); !wider.Equal(t) {
		t = wider
		if t.Kind == types.Decimal {
			t = types.DecimalOf(max(t.Precision, sumPrecision), t.Scale)
		}
		body = c.body(l, 2, append([]*types.Type{t}, l.params...))
	}
	args := []*Node{l.collection, c.fold(c.cast(e.Args[1], initial, t)), c.cast(e.Args[2], body, t)}
	return &Node{Op: OpReduce, Type: t, Index: len(c.variables), Args: args}
}
