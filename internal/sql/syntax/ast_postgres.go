package syntax

import (
	"strconv"

	"github.com/polylog-mq/polylog/internal/sql/types"
)

// IsBoolean is `x IS [NOT] TRUE` or `x IS [NOT] FALSE`.
type IsBoolean struct {
	Pos
	X          Expr
	Value, Not bool
}

// Interval is `INTERVAL 'text'`. Months have no fixed length, so they are counted apart from the other units.
type Interval struct {
	Pos
	Text                 string
	Months, Milliseconds int64
}

// JSONText is `x->'name'->0->>'name'`. A step of Path is a string, or an INT that is not negative.
type JSONText struct {
	Pos
	X    Expr
	Path []*Literal
}

// Filtered is `call FILTER (WHERE condition)`.
type Filtered struct {
	Pos
	Call  *Call
	Where Expr
}

func (*IsBoolean) isExpr() {}
func (*Interval) isExpr()  {}
func (*JSONText) isExpr()  {}
func (*Filtered) isExpr()  {}

// IntLiteral returns the literal for a small number.
func IntLiteral(at Pos, n int) *Literal {
	return &Literal{Pos: at, Kind: types.Int, Text: strconv.Itoa(n)}
}
