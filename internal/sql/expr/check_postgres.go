package expr

import (
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// PostgreSQL's spellings are rewritten into operations and functions that release 1.1.0 has, so that its nodes can run the plans.
// The semantics postgres, which those nodes lack anyway, replaces a few of them with variants.

func stringConstant(text string) *Node {
	return Constant(types.Value{Bytes: []byte(text)}, types.StringType)
}

func (n *Node) isText() bool { return n.Type.Kind == types.String || n.Type.Kind == types.Null }

// rewrittenCall checks a call of a function with function.Function.Rewritten.
func (c *checker) rewrittenCall(e *syntax.Call, args []*Node) *Node {
	text := len(args) == 1 && args[0].isText()
	timeField := len(args) == 2 && args[0].isText() && (args[1].Type.Kind == types.Timestamp || args[1].Type.Kind == types.Date)
	switch {
	case e.Name == "LOWER" && text:
		return c.call(e, "LCASE", args...)
	case e.Name == "UPPER" && text: // UCASE would turn ß into SS, so ß passes it as an escape sequence
		return c.expand("REPLACE(REPLACE(UCASE(REPLACE(REPLACE(@X, 'ẞ', 'ẞ0'), 'ß', 'ẞ1')), 'ẞ1', 'ß'), 'ẞ0', 'ẞ')", args...)
	case e.Name == "LENGTH" && text: // LEN counts these characters twice
		return c.expand(`LEN(REGEXP_REPLACE(@X, '[\x{10000}-\x{10FFFF}]', '_'))`, args...)
	case e.Name == "LENGTH" && len(args) == 1 && args[0].Type.Kind == types.Bytes:
		return c.call(e, "LEN", args...)
	case e.Name == "DATE_TRUNC" && timeField:
		return c.timeField(e, truncations, args)
	case e.Name == "EXTRACT" && timeField:
		return c.timeField(e, extractions, args)
	case e.Name == "DATE_PART" && timeField:
		return c.cast(e, c.timeField(e, extractions, args), types.DoubleType)
	}
	return c.call(e, e.Name, args...) // fails, and lists the signatures
}

func (c *checker) isBoolean(e *syntax.IsBoolean) *Node {
	x := c.condition(e.X, c.check(e.X), "IS "+strings.ToUpper(strconv.FormatBool(e.Value)))
	return c.negateIf(e.Not, c.expand("COALESCE(@X, FALSE)", c.negateIf(!e.Value, x)))
}

// likeIgnoringCase checks ILIKE. Unlike LIKE, it is NULL for NULL, and has a backslash as its default escape character.
func (c *checker) likeIgnoringCase(e *syntax.Like) *Node {
	x, pattern, escape := c.check(e.X), c.check(e.Pattern), e.Escape
	switch {
	case !x.isText() || !pattern.isText():
		fail(e, "ILIKE does not apply to %s and %s; convert with CAST", x.Type, pattern.Type)
	case strings.ContainsFunc(escape, unicode.IsLetter):
		fail(e, "ILIKE ignores case, so its escape character cannot be a letter; choose another, such as '!'")
	case escape == "":
		escape = `\`
	}
	x, pattern = c.lowerCase(e, x), c.lowerCase(e, c.unpad(e, pattern))
	c.call(e, "LIKE", x, pattern, stringConstant(escape)) // reports a bad pattern at its own position
	return c.expand("CASE WHEN @X IS NOT NULL AND @Y IS NOT NULL THEN @X LIKE @Y ESCAPE "+syntax.QuoteString(escape)+" END", x, pattern)
}

// jsonText checks ->>. In the path of EXTRACTJSONFIELD, a number selects an array's element and also an object's member
// of that name. Each such step therefore gets a condition on the first character of the value that it applies to.
func (c *checker) jsonText(e *syntax.JSONText, x *Node, keepsSpaces bool) *Node {
	if !x.isText() {
		fail(e, "->> applies to JSON in a STRING, but this is of type %s; write value->field for a STRUCT, or map['key'] for a MAP", x.Type)
	}
	return c.share(x, func(x *Node) *Node {
		path := "$"
		var conditions []*Node
		for _, step := range e.Path {
			if strings.Contains(step.Text, `"]`) {
				fail(step, `a name after ->> cannot contain "]; write JSON_RECORDS(text)['name']`)
			}
			if _, err := strconv.Atoi(step.Text); err == nil {
				pattern := "[%"
				if step.Kind == types.String {
					pattern = "{%"
				}
				conditions = append(conditions, c.call(e, "LIKE", c.call(e, "EXTRACTJSONFIELD", x, stringConstant(path)), stringConstant(pattern)))
			}
			path += `["` + step.Text + `"]`
		}
		value := c.call(e, "EXTRACTJSONFIELD", x, stringConstant(path))
		if keepsSpaces {
			value = c.resolve(e, &Node{Op: OpCall, Name: "->>", Args: []*Node{x, stringConstant(path)}, Postgres: true})
		}
		if conditions == nil {
			return value
		}
		return c.node(OpCase, types.StringType, And(conditions...), value, Constant(types.NullValue, types.StringType))
	})
}

// selectsFirstElement reports whether the path of ->> has the index 0.
func selectsFirstElement(e *syntax.JSONText) bool {
	for _, step := range e.Path {
		if n, err := strconv.Atoi(step.Text); err == nil && n == 0 && step.Kind != types.String {
			return true
		}
	}
	return false
}

// filtered checks an aggregate with FILTER. The other rows reach the aggregate as NULL, so it must be one that skips NULL.
func (c *checker) filtered(e *syntax.Filtered) *Node {
	call := *e.Call
	if call.Name == "COUNT" && len(call.Args) == 0 {
		call.Star, call.Args = false, []syntax.Expr{syntax.IntLiteral(e.Pos, 1)}
	}
	if !slices.Contains([]string{"COUNT", "COUNT_DISTINCT", "SUM", "AVG", "MIN", "MAX"}, call.Name) || len(call.Args) != 1 {
		fail(e, "FILTER follows COUNT, COUNT_DISTINCT, SUM, AVG, MIN or MAX of one argument; "+
			"compute another aggregate in a subquery with WHERE, and LEFT JOIN that")
	}
	c.condition(e.Where, c.check(e.Where), "FILTER")
	onlyIf := func(condition, value syntax.Expr) syntax.Expr {
		return &syntax.Case{Pos: e.Pos, Whens: []syntax.When{{If: condition, Then: value}}}
	}
	call.Args = []syntax.Expr{onlyIf(e.Where, call.Args[0])}
	if call.Name != "SUM" && call.Name != "AVG" {
		return c.check(&call)
	}
	// Without values, these two would be 0.
	count := &syntax.Call{Pos: e.Pos, Name: "COUNT", Args: call.Args}
	return c.check(onlyIf(&syntax.Binary{Pos: e.Pos, Op: ">", Left: count, Right: syntax.IntLiteral(e.Pos, 0)}, &call))
}
