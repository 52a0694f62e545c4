package expr

import (
	"errors"
	"slices"

	"github.com/polylog-mq/polylog/internal/sql/function"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// Check returns the typed form of an expression. The literal NULL has types.NullType. A nil scope
// has no columns and no declared types. The error is a *syntax.Error, or one of the scope's.
func Check(e syntax.Expr, scope Scope) (*Node, error) {
	return checkAll(e, scope, func(c *checker, n *Node) *Node {
		c.noteNulls(n, false)
		return n
	})
}

// CheckCondition is Check for an expression that must be a BOOLEAN. The error names the clause,
// such as "WHERE".
func CheckCondition(e syntax.Expr, scope Scope, clause string) (*Node, error) {
	return checkAll(e, scope, func(c *checker, n *Node) *Node {
		c.noteNulls(n, true)
		return c.condition(e, n, clause)
	})
}

// CheckAs is Check for a value that is stored in a column of type t, as by INSERT VALUES.
// Numbers widen, strings become times, and the fields of a STRUCT match by name.
func CheckAs(e syntax.Expr, scope Scope, t *types.Type) (*Node, error) {
	return checkAll(e, scope, func(c *checker, n *Node) *Node { return c.assign(e, n, t) })
}

// checker checks one expression. Its methods report a mistake by calling fail.
type checker struct {
	scope Scope
	pg    *Postgres
	// comparisons are the nodes so far that are false where PostgreSQL has NULL, unless pg applies.
	comparisons []*Node
	// variables are the parameters of the enclosing lambdas, from the outermost on.
	variables []types.Field
	steps     int
	// foldedSteps is the work of computing constants in advance.
	foldedSteps int
	// arena holds the constants that were computed in advance.
	arena types.Arena
}

// refusal carries an error from fail to checkAll.
type refusal struct{ err error }

func fail(at syntax.Node, format string, args ...any) {
	panic(refusal{syntax.Errorf(at, format, args...)})
}

// must passes on an error that has a position already, or that comes from the scope.
func must[T any](v T, err error) T {
	if err != nil {
		panic(refusal{err})
	}
	return v
}

func checkAll(e syntax.Expr, scope Scope, finish func(*checker, *Node) *Node) (_ *Node, err error) {
	defer func() {
		switch r := recover().(type) {
		case nil:
		case refusal:
			err = r.err
		default:
			panic(r)
		}
	}()
	if scope == nil {
		scope = emptyScope{}
	}
	c := &checker{scope: scope}
	if s, ok := scope.(PostgresScope); ok {
		c.pg = s.Postgres()
	}
	n := c.fold(finish(c, c.check(e)))
	if n.size() > maxNodes {
		failTooLarge(e)
	}
	return n, nil
}

func failTooLarge(at syntax.Node) {
	fail(at, "the expression has more than %d parts; use IN for a long list of values, or split the query", maxNodes)
}

// size counts the nodes that take a vector.
func (n *Node) size() int {
	size := 1
	for _, arg := range n.Args {
		if n.Op != OpIn || arg.Op != OpConstant {
			size += arg.size()
		}
	}
	return size
}

// spend counts work against maxCheckSteps.
func (c *checker) spend(at syntax.Node, steps int) {
	c.steps += steps
	if c.steps > maxCheckSteps {
		failTooLarge(at)
	}
}

func (c *checker) check(e syntax.Expr) *Node {
	c.spend(e, 1)
	if !c.usesVariable(e) {
		if n := must(c.scope.Replace(e)); n != nil {
			return n
		}
	}
	n := c.checkNode(e)
	if n.Type.Nested() && len(n.Args) > 0 {
		must(n, syntax.CheckTypeSize(e, n.Type))
	}
	return n
}

func (c *checker) checkEach(all []syntax.Expr) []*Node {
	nodes := make([]*Node, len(all))
	for i, e := range all {
		nodes[i] = c.check(e)
	}
	return nodes
}

func (c *checker) checkNode(e syntax.Expr) *Node {
	switch e := e.(type) {
	case *syntax.Literal:
		return c.literal(e)
	case *syntax.Column:
		return c.column(e)
	case *syntax.Unary:
		if e.Op == "NOT" {
			return c.negateIf(true, c.condition(e.X, c.check(e.X), "NOT"))
		}
		return c.call(e, e.Op, c.check(e.X))
	case *syntax.Binary:
		return c.binary(e)
	case *syntax.Logical:
		return c.logical(e)
	case *syntax.IsNull:
		return c.negateIf(e.Not, c.node(OpIsNull, types.BooleanType, c.check(e.X)))
	case *syntax.Between:
		return c.negateIf(e.Not, c.between(e))
	case *syntax.In:
		all := syntax.Operands(e)
		nodes, _ := c.unifyAll(all, c.checkEach(all), "the list of IN")
		return c.negateIf(e.Not, c.node(OpIn, types.BooleanType, nodes...))
	case *syntax.IsBoolean:
		return c.isBoolean(e)
	case *syntax.JSONText:
		x, keepsSpaces := c.check(e.X), c.pg.Removes(function.CompactJSON)
		if x.Origin == JSON && selectsFirstElement(e) {
			c.pg.Remains(function.ScalarElement)
		}
		return c.asRewritten(func() *Node { return c.jsonText(e, x, keepsSpaces) })
	case *syntax.Filtered:
		return c.filtered(e)
	case *syntax.Interval:
		fail(e, intervalAdvice)
	case *syntax.Like:
		if e.IgnoreCase {
			return c.negateIf(e.Not, c.likeIgnoringCase(e))
		}
		args := c.checkEach(syntax.Operands(e))
		if e.Escape != "" {
			args = append(args, Constant(types.Value{Bytes: []byte(e.Escape)}, types.StringType))
		}
		return c.negateIf(e.Not, c.call(e, "LIKE", args...))
	case *syntax.Case:
		return c.caseOf(e)
	case *syntax.Cast:
		return c.explicitCast(e, c.check(e.X), must(e.Type.Resolve(c.scope.Type)))
	case *syntax.Call:
		return c.function(e)
	case *syntax.Subscript:
		return c.subscript(e)
	case *syntax.Field:
		return c.field(e)
	case *syntax.Array:
		return c.array(e)
	case *syntax.Map:
		return c.mapOf(e)
	case *syntax.Struct:
		return c.structOf(e)
	}
	fail(e, "a lambda is allowed only as an argument of TRANSFORM, FILTER or REDUCE")
	return nil
}

// variable returns the index of the parameter that e names, or -1.
func (c *checker) variable(e syntax.Expr) int {
	if ref, ok := e.(*syntax.Column); ok && ref.Source == "" {
		for i, v := range slices.Backward(c.variables) {
			if v.Name == ref.Name {
				return i
			}
		}
	}
	return -1
}

func (c *checker) usesVariable(e syntax.Expr) (found bool) {
	if len(c.variables) > 0 {
		syntax.Walk(e, func(e syntax.Expr) bool {
			c.steps++
			found = found || c.variable(e) >= 0
			return !found
		})
	}
	return found
}

func (c *checker) column(e *syntax.Column) *Node {
	if i := c.variable(e); i >= 0 {
		return &Node{Op: OpVariable, Type: c.variables[i].Type, Index: i}
	}
	n, err := c.scope.Column(e)
	if positioned, ok := errors.AsType[*syntax.Error](err); ok && e.DoubleQuoted {
		fail(positioned, "%s (double quotes enclose a name; a string is written %s)", positioned.Message, syntax.QuoteString(e.Name))
	}
	return must(n, err)
}

func (c *checker) condition(at syntax.Node, n *Node, clause string) *Node {
	if n.Type.Kind != types.Boolean && n.Type.Kind != types.Null {
		fail(at, "%s needs a BOOLEAN, but this is of type %s; compare it with a value", clause, n.Type)
	}
	return c.cast(at, n, types.BooleanType)
}

func (c *checker) negateIf(not bool, n *Node) *Node {
	if not {
		return c.node(OpNot, types.BooleanType, n)
	}
	return n
}

func (c *checker) logical(e *syntax.Logical) *Node {
	op, args := OpAnd, c.checkEach(e.Operands)
	if e.Op == "OR" {
		op = OpOr
	}
	for i, arg := range args {
		args[i] = c.condition(e.Operands[i], arg, e.Op)
	}
	return c.node(op, types.BooleanType, args...)
}

// share lets use refer to n several times, although n is computed once.
func (c *checker) share(n *Node, use func(*Node) *Node) *Node {
	n = c.fold(n)
	if len(n.Args) == 0 {
		return use(n)
	}
	body := use(&Node{Op: OpVariable, Type: n.Type, Index: len(c.variables), Origin: n.Origin})
	return &Node{Op: OpLet, Type: body.Type, Index: len(c.variables), Args: []*Node{n, body}, Origin: body.Origin}
}

func (c *checker) caseOf(e *syntax.Case) *Node {
	if e.Operand == nil {
		return c.branches(e, func(condition syntax.Expr) *Node { return c.condition(condition, c.check(condition), "WHEN") })
	}
	return c.share(c.check(e.Operand), func(operand *Node) *Node {
		return c.branches(e, func(value syntax.Expr) *Node {
			return c.compare(value, "=", side{e.Operand, operand}, side{value, c.check(value)})
		})
	})
}

func (c *checker) branches(e *syntax.Case, condition func(syntax.Expr) *Node) *Node {
	var args []*Node
	t := types.NullType
	addResult := func(result syntax.Expr) {
		n := c.check(result)
		t, args = commonOrFail(result, t, n.Type, "CASE"), append(args, n)
	}
	for _, branch := range e.Whens {
		args = append(args, condition(branch.If))
		addResult(branch.Then)
	}
	if e.Else != nil {
		addResult(e.Else)
	} else {
		args = append(args, Constant(types.NullValue, t))
	}
	if t.Kind == types.Null {
		fail(e, "every result of this CASE is NULL, so it has no type; write CAST(NULL AS type) for one")
	}
	for i := range args {
		if i%2 == 1 || i == len(args)-1 {
			args[i] = c.cast(e, args[i], t)
		}
	}
	return c.node(OpCase, t, args...)
}

// function checks a call by name.
func (c *checker) function(e *syntax.Call) *Node {
	f := function.Lookup(e.Name)
	switch {
	case e.Over != nil:
		fail(e, "OVER is allowed only in QUALIFY, as in: QUALIFY ROW_NUMBER() OVER (PARTITION BY a ORDER BY b) <= 3")
	case f != nil && f.Kind == function.AggregateKind:
		fail(e, "the aggregate function %s is allowed only in SELECT and HAVING, and not inside another aggregate or a lambda", e.Name)
	case f != nil && f.Kind == function.TableKind:
		fail(e, "the table function %s is allowed only in SELECT, and not inside another table function or a lambda", e.Name)
	case f != nil && (e.Star || e.Distinct):
		fail(e, "%s takes neither * nor DISTINCT, which belong to COUNT", e.Name)
	}
	switch e.Name {
	case "TRANSFORM":
		return c.transform(e)
	case "FILTER":
		return c.filter(e)
	case "REDUCE":
		return c.reduce(e)
	case "COALESCE", "IFNULL":
		return c.coalesce(e)
	}
	if f == nil {
		return c.call(e, e.Name) // fails with a suggestion, which matters more than a mistake in the arguments
	}
	args := make([]*Node, len(e.Args))
	for i, arg := range e.Args {
		if f.TakesUnit(i) {
			args[i] = intervalUnit(arg)
		} else {
			args[i] = c.check(arg)
		}
	}
	if f.Rewritten {
		return c.postgresFunction(e, args)
	}
	return c.call(e, e.Name, args...)
}

func intervalUnit(e syntax.Expr) *Node {
	if ref, ok := e.(*syntax.Column); ok && ref.Source == "" {
		if arg, ok := function.UnitArg(ref.Name); ok {
			return &Node{Op: OpConstant, Type: arg.Type, Int: arg.Const.Int, Name: ref.Name}
		}
	}
	fail(e, "expected a unit without quotes: MILLISECONDS, SECONDS, MINUTES, HOURS or DAYS")
	return nil
}

func (c *checker) coalesce(e *syntax.Call) *Node {
	if e.Name == "IFNULL" && len(e.Args) > 2 {
		fail(e, "IFNULL takes two arguments: a value, and its replacement")
	} else if len(e.Args) == 0 {
		fail(e, "%s takes at least one argument", e.Name)
	}
	t, args := types.NullType, c.checkEach(e.Args)
	for i, arg := range args {
		t = commonOrFail(e.Args[i], t, arg.Type, e.Name)
	}
	for i, arg := range args {
		args[i] = c.cast(e.Args[i], arg, t)
	}
	return c.node(OpCoalesce, t, args...)
}

// call resolves a function or an operator.
func (c *checker) call(at syntax.Node, name string, args ...*Node) *Node {
	for i, arg := range args {
		args[i] = c.fold(arg)
	}
	if c.pg != nil {
		return c.postgresCall(at, name, args)
	}
	return c.resolve(at, &Node{Op: OpCall, Name: name, Args: args})
}

// resolve gives a new call its type.
func (c *checker) resolve(at syntax.Node, n *Node) *Node {
	s, err := function.Resolve(n.Function(), Arguments(n.Args))
	if err != nil {
		fail(at, "%v", err)
	}
	n.Type = s.Result
	if s.Volatile {
		return n
	}
	return c.compute(n)
}

// Arguments describes checked expressions as the arguments of a function.
func Arguments(nodes []*Node) []function.Arg {
	args := make([]function.Arg, len(nodes))
	for i, n := range nodes {
		args[i].Type = n.Type
		if n.Op == OpConstant {
			args[i].Const, args[i].Unit = new(n.Value()), n.Name != ""
		}
	}
	return args
}
