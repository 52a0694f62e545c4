package expr

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/sql/function"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// Op says what a Node computes. The names are stored in plans.
type Op string

// The operations. The type checker has made every conversion explicit, so operands that are
// compared or merged have the same type.
const (
	OpColumn    Op = "column"    // the input column Index
	OpConstant  Op = "constant"  // the value of Int, Bytes and Null; with a Name, an interval unit
	OpCall      Op = "call"      // the function or operator Name, whose overload the types of Args select
	OpCast      Op = "cast"      // Args[0] converted to Type
	OpAnd       Op = "and"       // false if any of Args is false, else NULL if any is NULL, else true
	OpOr        Op = "or"        // true if any of Args is true, else NULL if any is NULL, else false
	OpNot       Op = "not"       // the negation of Args[0], or NULL
	OpIsNull    Op = "is_null"   // whether Args[0] is NULL
	OpIn        Op = "in"        // whether Args[0] equals one of the other Args; NULL equals nothing
	OpCase      Op = "case"      // Args are conditions and results in turn, and last the result of ELSE
	OpCoalesce  Op = "coalesce"  // the first of Args that is not NULL
	OpField     Op = "field"     // the field Index of the STRUCT Args[0]
	OpSubscript Op = "subscript" // the element of the ARRAY or MAP Args[0] at Args[1]
	OpBuild     Op = "build"     // an ARRAY, MAP or STRUCT of Args; those of a MAP are keys and values in turn
	OpLet       Op = "let"       // Args[1], in which the variable Index is Args[0]
	OpVariable  Op = "variable"  // the variable Index: a lambda's parameter, or the value of an OpLet

	// In the operations with lambdas, Args[0] is an ARRAY or a MAP, and the last Args are the
	// lambdas' bodies. The parameters are the variables from Index on.
	OpTransform Op = "transform" // one body for an ARRAY; for a MAP, one for keys and one for values
	OpFilter    Op = "filter"    // one body
	OpReduce    Op = "reduce"    // Args[1] is the initial state, which is the body's first parameter
)

// Node is a typed expression. Plans store it as JSON. It is never changed after it is created,
// so it may be shared.
type Node struct {
	Op   Op          `json:"op"`
	Type *types.Type `json:"type"`
	Args []*Node     `json:"args,omitempty"`
	// Index counts from 0. A variable's index is the number of variables around its declaration.
	Index int    `json:"index,omitempty"`
	Name  string `json:"name,omitempty"`
	// Postgres selects the variant of a call, a cast or IN that gives PostgreSQL's result.
	Postgres bool `json:"postgres,omitempty"`
	// Origin is known only while a statement is planned.
	Origin Origin `json:"-"`

	Int   int64  `json:"int,omitempty,string"`
	Bytes []byte `json:"bytes,omitempty"`
	Null  bool   `json:"null,omitempty"`
}

// Column returns a reference to an input column.
func Column(index int, t *types.Type) *Node { return &Node{Op: OpColumn, Type: t, Index: index} }

// Constant returns a constant, which keeps the bytes of v.
func Constant(v types.Value, t *types.Type) *Node {
	return &Node{Op: OpConstant, Type: t, Int: v.Int, Bytes: v.Bytes, Null: v.Null}
}

// FieldOf returns a field of a STRUCT by its position.
func FieldOf(n *Node, index int) *Node {
	return &Node{Op: OpField, Type: n.Type.Fields[index].Type, Args: []*Node{n}, Index: index}
}

// And returns the conjunction of conditions, or nil if there are none.
func And(conditions ...*Node) *Node {
	switch len(conditions) {
	case 0:
		return nil
	case 1:
		return conditions[0]
	}
	return &Node{Op: OpAnd, Type: types.BooleanType, Args: conditions}
}

// Value returns the value of a constant.
func (n *Node) Value() types.Value { return types.Value{Int: n.Int, Bytes: n.Bytes, Null: n.Null} }

// Function returns the name by which function.Resolve finds the function of a call.
func (n *Node) Function() string {
	if n.Postgres {
		return function.PostgresName(n.Name)
	}
	return n.Name
}

// Conjuncts returns the conditions that n joins with AND, or else n itself. A nil n has none.
func (n *Node) Conjuncts() (all []*Node) {
	if n == nil {
		return nil
	}
	if n.Op != OpAnd {
		return []*Node{n}
	}
	for _, arg := range n.Args {
		all = append(all, arg.Conjuncts()...)
	}
	return all
}

// Equal reports whether two expressions are the same. Either may be nil.
func (n *Node) Equal(o *Node) bool {
	if n == nil || o == nil || n == o {
		return n == o
	}
	return n.Op == o.Op && n.Index == o.Index && n.Name == o.Name && n.Int == o.Int && n.Null == o.Null &&
		n.Postgres == o.Postgres && slices.Equal(n.Bytes, o.Bytes) && n.Type.Equal(o.Type) &&
		slices.EqualFunc(n.Args, o.Args, (*Node).Equal)
}

// Walk calls visit for n and, if that returns true, walks its operands. A nil n is skipped.
func (n *Node) Walk(visit func(*Node) bool) {
	if n != nil && visit(n) {
		for _, arg := range n.Args {
			arg.Walk(visit)
		}
	}
}

// Columns returns the input columns that the expressions read, in ascending order.
func Columns(nodes ...*Node) (columns []int) {
	for _, n := range nodes {
		n.Walk(func(n *Node) bool {
			if n.Op == OpColumn {
				columns = append(columns, n.Index)
			}
			return true
		})
	}
	slices.Sort(columns)
	return slices.Compact(columns)
}

// Replace returns a copy of n. It calls replacement for each node from the top down, and a
// result other than nil takes the place of that node and its operands. A nil n gives nil.
func (n *Node) Replace(replacement func(*Node) *Node) *Node {
	if n == nil {
		return nil
	}
	if r := replacement(n); r != nil {
		return r
	}
	c := *n
	c.Args = slices.Clone(n.Args)
	for i, arg := range c.Args {
		c.Args[i] = arg.Replace(replacement)
	}
	return &c
}

// Remap returns a copy of n that reads column to(i) wherever n reads column i.
func (n *Node) Remap(to func(column int) int) *Node {
	return n.Replace(func(n *Node) *Node {
		if n.Op == OpColumn {
			return Column(to(n.Index), n.Type)
		}
		return nil
	})
}
