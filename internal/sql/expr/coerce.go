package expr

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/sql/function"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

func (c *checker) literal(e *syntax.Literal) *Node {
	switch e.Kind {
	case types.Null:
		return Constant(types.NullValue, types.NullType)
	case types.Boolean:
		return Constant(types.BoolValue(e.Text == "TRUE"), types.BooleanType)
	case types.String:
		return Constant(types.Value{Bytes: []byte(e.Text)}, types.StringType)
	case types.Double:
		if c.pg.Removes(function.Exponents) {
			break
		}
		f, _ := strconv.ParseFloat(e.Text, 64) // the parser has checked it
		return Constant(types.DoubleValue(f), types.DoubleType)
	default:
	}
	return c.number(e, e.Text)
}

// number reads digits as an INT or BIGINT if they fit, and any other number as a DECIMAL.
func (c *checker) number(at syntax.Node, text string) *Node {
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		if n == int64(int32(n)) {
			return Constant(types.Value{Int: n}, types.IntType)
		}
		return Constant(types.Value{Int: n}, types.BigIntType)
	}
	mantissa, exponent, _ := strings.Cut(strings.ToUpper(text), "E")
	whole, fraction, _ := strings.Cut(strings.TrimLeft(mantissa, "+-0"), ".")
	shift, _ := strconv.ParseInt(exponent, 10, 16) // ParseDecimal refuses a malformed exponent
	scale := max(len(fraction)-int(shift), 0)
	if t := types.DecimalOf(max(len(whole)+int(shift), 1)+scale, scale); t.Precision <= types.MaxPrecision {
		if v, err := types.ParseDecimal(&c.arena, t, []byte(text), types.Exact); err == nil {
			return Constant(v, t)
		}
	}
	fail(at, "%.60s must be a number here, but is not one", syntax.QuoteString(text))
	return nil
}

func isTime(t *types.Type) bool {
	return t.Kind == types.Date || t.Kind == types.Time || t.Kind == types.Timestamp
}

func (n *Node) isStringLiteral() bool {
	return n.Op == OpConstant && n.Type.Kind == types.String && !n.Null
}

// Convert returns n as a value of type t: a cast, unless n has that type already. The error says
// that there is no such cast, and has no position.
func Convert(n *Node, t *types.Type) (*Node, error) {
	switch {
	case n.Type.Equal(t):
		return n, nil
	case n.Op == OpConstant && n.Type.Kind == types.Null:
		return Constant(types.NullValue, t), nil
	}
	if _, err := function.Cast(n.Type, t); err != nil {
		return nil, err
	}
	return &Node{Op: OpCast, Type: t, Args: []*Node{n}}, nil
}

func (c *checker) cast(at syntax.Node, n *Node, t *types.Type) *Node {
	converted, err := Convert(n, t)
	switch {
	case err != nil:
		fail(at, "%v", err)
	case converted != n && converted.Op == OpCast:
		return c.node(OpCast, t, n)
	}
	return converted
}

func commonOrFail(at syntax.Node, earlier, t *types.Type, where string) *types.Type {
	common := function.CommonType(earlier, t)
	if common == nil {
		failMixed(at, earlier, t, where)
	}
	return common
}

func failMixed(at syntax.Node, earlier, t *types.Type, where string) {
	fail(at, "%s cannot mix the types %s and %s; convert with CAST", where, earlier, t)
}

// unifyAll converts the values of a list to one type. The first value that is not NULL decides
// whether they are strings, numbers or something else, and later literals follow it.
func (c *checker) unifyAll(at []syntax.Expr, nodes []*Node, where string) ([]*Node, *types.Type) {
	t := types.NullType
	for i, n := range nodes {
		wider := c.unify(at[i], t, n)
		if wider == nil {
			failMixed(at[i], t, n.Type, where)
		}
		t = wider
		if t.Nested() {
			must(t, syntax.CheckTypeSize(at[i], t))
		}
	}
	for i, n := range nodes {
		nodes[i] = c.coerce(at[i], n, t)
	}
	return nodes, t
}

// unify returns the narrowest type that holds the values of t and also n, or nil. A STRUCT gets
// the fields of both.
func (c *checker) unify(at syntax.Node, t *types.Type, n *Node) *types.Type {
	switch {
	case n.isStringLiteral() && t.Numeric():
		return function.CommonType(t, c.number(at, strings.TrimSpace(string(n.Bytes))).Type)
	case n.isStringLiteral() && (t.Kind == types.Boolean || isTime(t)),
		n.Op == OpConstant && t.Kind == types.String && (n.Type.Numeric() || n.Type.Kind == types.Boolean):
		return t
	case n.Op == OpConstant && n.Null: // in ARRAY['1', NULL], it has taken the type of a literal
		return cmp.Or(function.CommonType(t, n.Type), t)
	case !t.Nested() || t.Kind != n.Type.Kind:
		return function.CommonType(t, n.Type)
	}
	c.spend(at, len(t.Fields)+len(n.Type.Fields))
	wider := *t
	wider.Fields = slices.Clone(t.Fields)
	for i, part := range parts(n) {
		slot := &wider.Elem
		if t.Kind == types.Map && i%2 == 0 {
			slot = &wider.Key
		} else if t.Kind == types.Struct {
			name := n.Type.Fields[i].Name
			if wider.FieldIndex(name) < 0 {
				wider.Fields = append(wider.Fields, types.Field{Name: name, Type: types.NullType})
			}
			slot = &wider.Fields[wider.FieldIndex(name)].Type
		}
		*slot = c.unify(at, *slot, part)
		if *slot == nil {
			return nil
		}
	}
	return &wider
}

// parts returns the operands of a constructor. For any other nested value it returns nodes that
// only have the types of such operands.
func parts(n *Node) (all []*Node) {
	if n.Op == OpBuild {
		return n.Args
	}
	for _, t := range []*types.Type{n.Type.Key, n.Type.Elem} {
		if t != nil {
			all = append(all, &Node{Type: t})
		}
	}
	for _, f := range n.Type.Fields {
		all = append(all, &Node{Type: f.Type})
	}
	return all
}

// coerce converts n to the type that unify has found. Unlike in a cast, a string literal that
// does not fit is a mistake in the statement.
func (c *checker) coerce(at syntax.Node, n *Node, t *types.Type) *Node {
	switch {
	case n.Type.Equal(t):
		return n
	case n.Op == OpConstant && n.Null:
		return Constant(types.NullValue, t)
	case n.Op == OpBuild:
		return c.rebuild(at, n, t, c.coerce)
	case !n.isStringLiteral():
		return c.cast(at, n, t)
	case t.Numeric():
		return c.cast(at, c.number(at, strings.TrimSpace(string(n.Bytes))), t)
	case t.Kind == types.Boolean:
		return booleanOf(at, string(n.Bytes))
	}
	c.noteTimeText(n)
	v, err := Evaluate(&function.Context{Arena: &c.arena}, &Node{Op: OpCast, Type: t, Args: []*Node{n}})
	if err != nil {
		example := map[types.Kind]string{types.Date: "2030-12-31", types.Time: "23:59:00", types.Timestamp: "2030-12-31T23:59:00"}
		fail(at, "%.60s is not a %s; write it like '%s'", syntax.QuoteString(string(n.Bytes)), t, example[t.Kind])
	}
	return Constant(v, t)
}

// booleanOf reads true, yes, false, no, or the start of one of these words.
func booleanOf(at syntax.Node, text string) *Node {
	start := strings.ToLower(strings.TrimSpace(text))
	for i, word := range []string{"true", "yes", "false", "no"} {
		if start != "" && strings.HasPrefix(word, start) {
			return Constant(types.BoolValue(i < 2), types.BooleanType)
		}
	}
	fail(at, "%.60s is not a BOOLEAN; write TRUE or FALSE", syntax.QuoteString(text))
	return nil
}

// rebuild returns a constructor of type t with the converted operands of the constructor n. The
// fields that n lacks are NULL.
func (c *checker) rebuild(at syntax.Node, n *Node, t *types.Type, convert func(syntax.Node, *Node, *types.Type) *Node) *Node {
	c.spend(at, len(t.Fields))
	built := &Node{Op: OpBuild, Type: t}
	for _, f := range t.Fields {
		if i := n.Type.FieldIndex(f.Name); i >= 0 {
			built.Args = append(built.Args, convert(at, n.Args[i], f.Type))
		} else {
			built.Args = append(built.Args, Constant(types.NullValue, f.Type))
		}
	}
	for i := 0; i < len(n.Args) && t.Kind != types.Struct; i++ {
		built.Args = append(built.Args, convert(at, n.Args[i], partType(t, i)))
	}
	return built
}

// assign converts n for a column of type t, without losing any part of it.
func (c *checker) assign(at syntax.Node, n *Node, t *types.Type) *Node {
	switch {
	case n.Op == OpBuild && n.Type.Kind == t.Kind:
		for _, f := range n.Type.Fields {
			if t.FieldIndex(f.Name) < 0 {
				failNoField(at, t, f.Name)
			}
		}
		return c.rebuild(at, n, t, c.assign)
	case n.isStringLiteral() && isTime(t):
		return c.coerce(at, n, t)
	case n.Op == OpConstant && !n.Null && t.Kind == types.Decimal && n.Type.Numeric() && n.Type.Kind != types.Double:
		text := strconv.AppendInt(nil, n.Int, 10)
		if n.Type.Kind == types.Decimal {
			text = types.AppendDecimal(nil, n.Type, n.Value())
		}
		v, err := types.ParseDecimal(&c.arena, t, text, types.Exact)
		if err != nil {
			fail(at, "%.60s has more digits than %s holds; to round it, use CAST", text, t)
		}
		return Constant(v, t)
	case !t.Equal(function.CommonType(n.Type, t)):
		fail(at, "expected a value of type %s, but this is of type %s; convert it with CAST", t, n.Type)
	}
	return c.cast(at, n, t)
}
