package expr

import (
	"bytes"
	"regexp"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/fault/envfault"
	"github.com/polylog-mq/polylog/internal/sql/function"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// Postgres compares one statement with PostgreSQL. A nil *Postgres compares nothing. See ADR 72.
type Postgres struct {
	// Applies is set for the semantics postgres, which removes the differences that it can.
	Applies   bool
	Collation Collation
	// Differences lists how the statement's result can differ from PostgreSQL's. Curable is set if the semantics
	// postgres would remove one of them.
	Differences []function.Difference
	Curable     bool
	// PrintsDouble means that the statement turns a DOUBLE into text, which alone tells -0 from 0.
	PrintsDouble bool
}

// PostgresScope is a Scope whose expressions may be compared with PostgreSQL's.
type PostgresScope interface{ Postgres() *Postgres }

// On reports whether the statement has the semantics postgres.
func (pg *Postgres) On() bool { return pg != nil && pg.Applies }

// Removes reports whether the caller must remove a difference, and otherwise notes it. d may be "".
func (pg *Postgres) Removes(d function.Difference) bool {
	if pg != nil && !pg.Applies && d != "" {
		pg.Remains(d)
		pg.Curable = true
	}
	return pg.On() && d != ""
}

// Remains notes a difference that no semantics removes.
func (pg *Postgres) Remains(d function.Difference) {
	if pg != nil && !slices.Contains(pg.Differences, d) {
		pg.Differences = append(pg.Differences, d)
	}
}

// Lacks notes the call of a function that has not been made equal. Without the semantics postgres, a name that
// PostgreSQL lacks only shows that the statement was not written for it.
func (pg *Postgres) Lacks(name string) {
	if pg.On() || function.NamedInPostgres(name) {
		pg.Remains(function.UnknownInPostgres(name))
	}
}

func isComparison(name string) bool {
	return slices.Contains([]string{"=", "<>", "<", "<=", ">", ">="}, name)
}

// noteNulls notes a comparison whose NULL would show in the result. isCondition means that NULL counts as false in n.
func (c *checker) noteNulls(n *Node, isCondition bool) {
	if len(c.comparisons) == 0 || c.pg.Applies {
		return
	}
	if !isCondition && slices.Contains(c.comparisons, n) {
		c.pg.Removes(function.NullComparison)
	}
	if n.Op == OpCoalesce && len(n.Args) == 2 && n.Args[1].Equal(Constant(types.BoolValue(false), types.BooleanType)) {
		c.noteNulls(n.Args[0], true)
		return
	}
	for i, arg := range n.Args {
		passesOn := n.Op == OpAnd || n.Op == OpOr || n.Op == OpLet && i == 1
		c.noteNulls(arg, isCondition && passesOn || n.Op == OpCase && i%2 == 0 && i < len(n.Args)-1)
	}
}

// postgresCall is call for a statement that is compared with PostgreSQL.
func (c *checker) postgresCall(at syntax.Node, name string, args []*Node) *Node {
	pg, origin := c.pg, Origin("")
	switch {
	case isComparison(name) || name == "IS DISTINCT FROM":
		c.compareInPostgres(at, name, args)
	case name == "NULLIF":
		pg.Equates(args...)
		origin = pg.Merge(args...)
	case (name == "GREATEST" || name == "LEAST") && len(args) > 0:
		pg.Orders(args...)
		origin = pg.Merge(args...)
	case name == "AS_VALUE":
		origin = pg.Merge(args...)
	default:
		args = c.postgresOperands(at, name, args)
	}
	d, known := function.PostgresRule(name, Arguments(args))
	if !known {
		pg.Lacks(name)
	}
	variant := pg.Applies && d != ""
	n := c.resolve(at, &Node{Op: OpCall, Name: name, Args: args, Postgres: variant})
	if d == function.NullComparison {
		c.comparisons = append(c.comparisons, n)
	} else {
		pg.Removes(d)
	}
	if n.Type.Kind == types.Decimal && origin == "" && !hasFixedScale(name, args, n.Type) {
		origin = Unscaled
	}
	return withOrigin(n, origin)
}

// hasFixedScale reports whether PostgreSQL gives the numeric result of a call the scale of its type t in every row.
func hasFixedScale(name string, args []*Node, t *types.Type) bool {
	switch name {
	case "/":
		return false
	case "ROUND", "TRUNC", "CEIL", "FLOOR":
		return len(args) == 1 || args[1].Op == OpConstant
	case "NULLIF", "GREATEST", "LEAST":
		return !slices.ContainsFunc(args, func(n *Node) bool { return n.Type.Scale != t.Scale })
	}
	return !slices.ContainsFunc(args, func(n *Node) bool { return n.Origin == Unscaled })
}

// compareInPostgres prepares the operands of a comparison, or of IN.
func (c *checker) compareInPostgres(at syntax.Node, op string, args []*Node) {
	pg := c.pg
	if i := slices.IndexFunc(args, func(n *Node) bool { return n.Origin.padded() }); i >= 0 {
		padded := args[i].Origin
		for j, n := range args {
			if !n.Origin.padded() && n.Op != OpConstant {
				pg.Remains(function.MixedPadding)
			} else if n.Type.Kind == types.String {
				args[j] = c.unpad(at, withOrigin(n, padded))
			}
		}
	}
	if isComparison(op) {
		pg.Removes(function.NaNDifference(Arguments(args)))
	}
	// Digits below a millisecond do not decide whether a time is before one that has none.
	switch op {
	case "<", ">=":
		pg.Equates(args[1])
		pg.Orders(args...)
	case ">", "<=":
		pg.Equates(args[0])
		pg.Orders(args...)
	default:
		pg.Equates(args...)
	}
}

// unpad converts a char(n) to text, and returns any other value as it is.
func (c *checker) unpad(at syntax.Node, n *Node) *Node {
	if !n.Origin.padded() || n.Type.Kind != types.String {
		return n
	}
	if c.pg.Removes(function.PaddedText) {
		return c.resolve(at, &Node{Op: OpCall, Name: "RTRIM", Args: []*Node{n}, Postgres: true})
	}
	return withOrigin(n, "")
}

// postgresOperands returns the arguments with which a function gives PostgreSQL's result.
func (c *checker) postgresOperands(at syntax.Node, name string, args []*Node) []*Node {
	pg := c.pg
	for i, n := range args {
		switch {
		case name == "||" && pg.Applies && n.Type.Kind != types.String && args[1-i].Type.Kind == types.String:
			args[i] = c.explicitCast(at, n, types.StringType)
			continue
		case name == "/":
			pg.Divides(n)
		case name == "CONCAT" || name == "CONCAT_WS" && i > 0 || name == "LIKE" && i == 0: // they see the padding
		default:
			args[i] = c.unpad(at, n)
		}
		pg.ComputesWith(n)
	}
	if name == "LIKE" && len(args) == 2 {
		if pattern := args[1]; (pattern.Op != OpConstant || bytes.ContainsRune(pattern.Bytes, '\\')) && pg.Removes(function.LikeEscape) {
			return append(args, Constant(types.Value{Bytes: []byte{'\\'}}, types.StringType))
		}
	}
	return args
}

// explicitCast checks a CAST that the statement has.
func (c *checker) explicitCast(at syntax.Node, n *Node, t *types.Type) *Node {
	pg, from, origin := c.pg, n.Type, Origin("")
	if pg == nil {
		return c.cast(at, n, t)
	}
	n = c.fold(c.unpad(at, n))
	toText := t.Kind == types.String
	pg.PrintsDouble = pg.PrintsDouble || toText && from.Kind == types.Double && n.Op != OpConstant
	switch {
	case from.Nested() || t.Nested():
		pg.Remains(function.NestedValues)
	case n.Origin == Micros && isTime(t):
		if t.Kind != types.Date {
			origin = Micros
		}
	case n.Origin == JSON && toText, n.Origin == Retyped && t.Numeric():
	case n.Origin == Unscaled && toText:
		pg.Remains(function.NumericScale)
	case from.Kind == types.Timestamp && toText: // a timestamptz would end with its zone
		pg.Remains(function.TimeText)
	case from.Kind == types.String && isTime(t):
		c.noteTimeText(n)
	default:
		pg.ComputesWith(n)
	}
	if _, d := function.PostgresCast(from, t); pg.Removes(d) {
		return withOrigin(c.compute(&Node{Op: OpCast, Type: t, Args: []*Node{n}, Postgres: true}), origin)
	}
	return withOrigin(c.cast(at, n, t), origin)
}

// plainTime matches the texts that PostgreSQL reads as the same time, whether or not its type has a zone.
var plainTime = regexp.MustCompile(`^(\d{4}-\d\d-\d\d)?([ T]?\d\d:\d\d(:\d\d(\.\d{1,3})?)?(Z|\+00(:00)?)?)?$`)

// noteTimeText follows the reading of a text as a time.
func (c *checker) noteTimeText(n *Node) {
	if c.pg != nil && (n.Op != OpConstant || !plainTime.Match(n.Bytes)) {
		c.pg.Remains(function.TimeText)
	}
}

// postgresNode is node for a statement that is compared with PostgreSQL.
func (c *checker) postgresNode(n *Node) *Node {
	pg, origin := c.pg, Origin("")
	switch n.Op {
	case OpIn:
		c.compareInPostgres(syntax.Pos{}, "IN", n.Args)
		c.comparisons = append(c.comparisons, n)
		n.Postgres = pg.Applies && !envfault.On(envfault.NotInFindsNull)
	case OpCast: // an implicit one, which PostgreSQL may not need
		origin = n.Args[0].Origin
		if origin == "" && n.Type.Kind == types.Decimal && n.Type.Scale != n.Args[0].Type.Scale {
			origin = Unscaled
		}
	case OpCoalesce:
		origin = pg.Merge(n.Args...)
	case OpCase:
		results := []*Node{n.Args[len(n.Args)-1]}
		for i := 1; i < len(n.Args); i += 2 {
			results = append(results, n.Args[i])
		}
		origin = pg.Merge(results...)
	case OpSubscript:
		origin = n.Args[0].Origin
		if index := n.Args[1]; index.Op != OpConstant || index.Int < 0 {
			pg.Remains(function.NestedValues)
		}
	case OpBuild:
		origin = pg.Merge(n.Args...)
	default:
	}
	return withOrigin(c.compute(n), origin)
}
