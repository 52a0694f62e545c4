package syntax

import "time"

// Query is a SELECT, as a statement or inside one. A clause that was left out is nil or zero.
type Query struct {
	Pos
	Distinct bool
	Items    []Item
	From     Source
	Joins    []Join
	Window   *Window
	Where    Expr
	// GroupBy and PartitionBy hold the same whether or not their list was in parentheses.
	GroupBy, PartitionBy []Expr
	Having, Qualify      Expr
	// Union holds the SELECTs that follow this one after UNION ALL. They have no Union, OrderBy,
	// Emit or Limit of their own: those of the first SELECT apply to the whole result.
	Union   []*Query
	OrderBy []Order
	Emit    Emit
	Limit   *int64
}

// Emit is a query's EMIT clause.
type Emit uint8

// The forms of EMIT.
const (
	EmitNone Emit = iota
	EmitChanges
	EmitFinal
)

// Item is an entry of the SELECT list:
//
//	expression [[AS] alias]   Expr, Alias
//	*                         Star
//	source.*                  Star, Source
//	expression->*             Star, Expr
type Item struct {
	Pos
	Expr   Expr
	Alias  Name
	Star   bool
	Source string
}

// Source is what FROM or JOIN reads: a name, or a subquery, which is in parentheses or was named by WITH.
type Source struct {
	Pos
	// Name is that of a stream or table or, failing that, of a topic. Topic is set if the name
	// was in single quotes, which can only mean a topic.
	Name  string
	Topic bool
	Query *Query
	Alias Name
}

// JoinKind says which side's unmatched rows a join keeps.
type JoinKind uint8

// The kinds of join.
const (
	InnerJoin JoinKind = iota
	LeftJoin
	RightJoin
	FullJoin
)

// Join is `[kind] JOIN source [WITHIN ...] ON condition`, or the same with `USING (columns)` and a nil On.
type Join struct {
	Pos
	Kind   JoinKind
	Source Source
	Within *Within
	On     Expr
	Using  []Name
}

// Within is `WITHIN size` or `WITHIN (before, after)`, with an optional GRACE PERIOD.
type Within struct {
	Pos
	Before, After time.Duration
	Grace         *time.Duration
}

// WindowKind is the shape of a window.
type WindowKind uint8

// The kinds of window.
const (
	Tumbling WindowKind = iota + 1
	Hopping
	Session
)

// Window is the WINDOW clause. Durations are whole milliseconds, and not negative.
type Window struct {
	Pos
	Kind WindowKind
	// Size is the gap of a session. Advance is set only for a hopping window.
	Size, Advance    time.Duration
	Retention, Grace *time.Duration
}

// Order is an entry of ORDER BY.
type Order struct {
	Expr       Expr
	Descending bool
	// NullsFirst is set by NULLS FIRST. Without it NULL comes last in both directions, as in ARRAY_SORT.
	NullsFirst bool
	// NullsLast is set by NULLS LAST. It matters with the semantics postgres, in which DESC sorts NULL first.
	NullsLast bool
}
