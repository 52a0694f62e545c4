package syntax

import "github.com/polylog-mq/polylog/internal/sql/types"

// Node is any part of a tree.
type Node interface {
	Position() Pos
}

// Expr is an expression: a pointer to one of the types below. Parentheses leave no node.
type Expr interface {
	Node
	isExpr()
}

// Name is an identifier: in upper case, unless it was quoted. An optional name that was left
// out has an empty Text.
type Name struct {
	Pos
	Text string
}

// Literal is a constant.
type Literal struct {
	Pos
	// Kind is Null, Boolean, Int, BigInt (an integer beyond 32 bits), Decimal (1.5), Double
	// (1.5E0) or String.
	Kind types.Kind
	// Text is NULL, TRUE, FALSE, a number as it was written with its minus sign, or a string
	// without its quotes.
	Text string
}

// Column is `name` or `source.name`. Without a source it may also be a lambda's parameter, or
// an interval unit in the arguments of a function.
type Column struct {
	Pos
	Source, Name string
	// DoubleQuoted is set for "name", whose author may have meant a string.
	DoubleQuoted bool
}

// Unary is `NOT x`, `-x` or `+x`.
type Unary struct {
	Pos
	Op string
	X  Expr
}

// Binary is an operator between two operands. Its position is the operator's.
type Binary struct {
	Pos
	// Op is one of + - * / % || = <> < <= > >= and "IS DISTINCT FROM", "IS NOT DISTINCT FROM".
	// != is read as <>.
	Op          string
	Left, Right Expr
}

// Logical is two or more operands joined by one operator, "AND" or "OR".
type Logical struct {
	Pos
	Op       string
	Operands []Expr
}

// IsNull is `x IS [NOT] NULL`.
type IsNull struct {
	Pos
	X   Expr
	Not bool
}

// Between is `x [NOT] BETWEEN low AND high`.
type Between struct {
	Pos
	X, Low, High Expr
	Not          bool
}

// In is `x [NOT] IN (list)`.
type In struct {
	Pos
	X    Expr
	List []Expr
	Not  bool
}

// Like is `x [NOT] LIKE pattern [ESCAPE 'c']`, or with IgnoreCase the same with ILIKE. Escape is empty or one character.
type Like struct {
	Pos
	X, Pattern      Expr
	Escape          string
	Not, IgnoreCase bool
}

// Case is `CASE [operand] WHEN ... THEN ... [ELSE ...] END`. Operand and Else may be nil.
type Case struct {
	Pos
	Operand Expr
	Whens   []When
	Else    Expr
}

// When is one branch of a Case.
type When struct {
	If, Then Expr
}

// Cast is `CAST(x AS type)` or `x::type`.
type Cast struct {
	Pos
	X    Expr
	Type *Type
}

// Call calls a scalar, table or aggregate function. Name is in upper case.
type Call struct {
	Pos
	Name string
	Args []Expr
	// Star is set for `COUNT(*)`, which has no arguments, and Distinct for `COUNT(DISTINCT x)`.
	Star, Distinct bool
	// Over is nil unless the call is followed by OVER.
	Over *Over
}

// Over is `OVER ([PARTITION BY ...] [ORDER BY ...])`.
type Over struct {
	PartitionBy []Expr
	OrderBy     []Order
}

// Lambda is `(x, y) => body`. It occurs only as an argument of a Call.
type Lambda struct {
	Pos
	Params []string
	Body   Expr
}

// Subscript is `x[index]`.
type Subscript struct {
	Pos
	X, Index Expr
}

// Field is `x->name`.
type Field struct {
	Pos
	X    Expr
	Name string
}

// Array is `ARRAY[elements]`.
type Array struct {
	Pos
	Elements []Expr
}

// Map is `MAP(key := value, ...)`. Keys and Values have the same length.
type Map struct {
	Pos
	Keys, Values []Expr
}

// Struct is `STRUCT(name := value, ...)`. Names and Values have the same length.
type Struct struct {
	Pos
	Names  []Name
	Values []Expr
}

// Type is a type as it was written. If Name is set, it refers to a type declared by CREATE
// TYPE. Otherwise the other fields mean what those of types.Type do.
type Type struct {
	Pos
	Name             string
	Kind             types.Kind
	Precision, Scale int
	Key, Elem        *Type
	Fields           []TypeField
}

// TypeField is a field of a STRUCT type.
type TypeField struct {
	Name Name
	Type *Type
}

func (*Literal) isExpr()   {}
func (*Column) isExpr()    {}
func (*Unary) isExpr()     {}
func (*Binary) isExpr()    {}
func (*Logical) isExpr()   {}
func (*IsNull) isExpr()    {}
func (*Between) isExpr()   {}
func (*In) isExpr()        {}
func (*Like) isExpr()      {}
func (*Case) isExpr()      {}
func (*Cast) isExpr()      {}
func (*Call) isExpr()      {}
func (*Lambda) isExpr()    {}
func (*Subscript) isExpr() {}
func (*Field) isExpr()     {}
func (*Array) isExpr()     {}
func (*Map) isExpr()       {}
func (*Struct) isExpr()    {}
