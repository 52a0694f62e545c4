package expr

import (
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// placeholders are the names of a template's arguments.
var placeholders = []string{"@X", "@Y"}

// templateScope resolves the placeholders of a template.
type templateScope struct {
	Scope
	args []*Node
}

func (s templateScope) Column(ref *syntax.Column) (*Node, error) {
	return s.args[slices.Index(placeholders, ref.Name)], nil
}

// expand checks a template: an expression in SQL whose placeholders stand for args. Each argument is computed once.
// The caller has checked the types of the arguments, because an error would have a position in the template.
func (c *checker) expand(template string, args ...*Node) *Node {
	scope, variables := c.scope, c.variables
	defer func() { c.scope, c.variables = scope, variables }()
	c.variables = make([]types.Field, len(variables)) // without names, so that no lambda's parameter hides a placeholder
	args = c.foldEach(args)
	var shared []*Node
	for i, arg := range args {
		if len(arg.Args) > 0 && strings.Count(template, placeholders[i]) > 1 {
			shared = append(shared, arg)
			args[i] = &Node{Op: OpVariable, Type: arg.Type, Index: len(c.variables)}
			c.variables = append(c.variables, types.Field{Type: arg.Type})
		}
	}
	c.scope = templateScope{Scope: scope, args: args}
	n := c.asRewritten(func() *Node { return c.check(must(syntax.ParseExpr(template))) })
	for i, arg := range slices.Backward(shared) {
		n = &Node{Op: OpLet, Type: n.Type, Index: len(variables) + i, Args: []*Node{arg, n}}
	}
	return n
}
