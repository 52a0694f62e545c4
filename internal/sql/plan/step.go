package plan

import (
	"errors"
	"reflect"

	"github.com/polylog-mq/polylog/internal/sql/expr"
	"github.com/polylog-mq/polylog/internal/sql/format"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// Step is one operator. Exactly one of its pointers is set. Unless a step says otherwise, a row
// that it emits has the kind, timestamp and headers of the row that caused it.
//
// A step with state (Latest, Aggregate, Resolve, Rank, Collect) is the first of a stage that has Inputs
// and no Join, and its key is the leading columns of its input, as it is the exchange's.
type Step struct {
	Filter    *Filter    `json:"filter,omitempty"`
	Project   *Project   `json:"project,omitempty"`
	Explode   *Explode   `json:"explode,omitempty"`
	Latest    *Latest    `json:"latest,omitempty"`
	Aggregate *Aggregate `json:"aggregate,omitempty"`
	Resolve   *Resolve   `json:"resolve,omitempty"`
	Rank      *Rank      `json:"rank,omitempty"`
	Collect   *Collect   `json:"collect,omitempty"`
	Sort      *Sort      `json:"sort,omitempty"`
	Limit     *Limit     `json:"limit,omitempty"`
	// Columns are those of the rows that the step emits.
	Columns []types.Field `json:"columns"`
}

// ErrUnknownStep is the error of a stored plan that another version wrote, and that this one cannot run.
var ErrUnknownStep = errors.New("the plan has a step that this version cannot run: " +
	"upgrade the node if a later version created the query, or else drop the query and create it again")

// unknown reports whether the step is of a kind that this version does not have, so that its state cannot be read.
func (s *Step) unknown() bool {
	if a := s.Aggregate; a != nil {
		return a.Retract && !a.OfTable
	}
	return reflect.DeepEqual(s, &Step{Columns: s.Columns})
}

// Filter passes the rows for which Condition is true; NULL and an error count as false. A delete
// never satisfies the condition, so on a stream it is dropped.
//
// On a table the input has previous rows. A previous row passes if it satisfies the condition. A
// put that satisfies it passes. Any other put, and a delete, is emitted as a delete if its
// previous row passed, and is dropped otherwise. A put that becomes a delete may keep its columns.
type Filter struct {
	Condition *expr.Node `json:"condition"`
	Table     bool       `json:"table,omitempty"`
	// KeepPrevious passes every previous row, because Condition cannot tell whether the row passed when
	// it was new. The price is deletes of keys that had no result.
	KeepPrevious bool `json:"keepPrevious,omitempty"`
	// EveryChange emits every row of a table that fails as a delete, and needs no previous rows.
	EveryChange bool `json:"everyChange,omitempty"`
}

// Project computes one column from each expression. An expression that fails yields NULL. It also
// implements PARTITION BY, since a key is only the columns that a sink or an exchange takes as one.
type Project struct {
	Exprs []*expr.Node `json:"exprs"`
	// OnDelete lists the expressions that are computed for a delete too. The others are NULL there.
	OnDelete []int `json:"onDelete,omitempty"`
}

// Explode calls table functions on each put of a stream, and drops deletes. It emits as many rows
// as the longest result has elements: the input's columns, then one element of each result, or
// NULL where a result is shorter. A call that fails has no elements.
type Explode struct {
	Calls []Call `json:"calls"`
}

// Call is a call of a table function or an aggregate function.
type Call struct {
	// Function is the name in upper case.
	Function string `json:"function"`
	// Args are all the arguments, over the step's input. Their types and constants select the
	// overload. An aggregate's arguments are only columns and constants. COUNT(*) has none.
	Args []*expr.Node `json:"args,omitempty"`
	// Distinct makes an aggregate see each combination of arguments once per group, however many
	// rows have it. On a table it is retracted when the last of those rows is.
	Distinct bool `json:"distinct,omitempty"`
}

// Latest turns the records of a table's partitions into the table's changes. The first Keys columns
// are the primary key and its window. The next two are the record's own timestamp and its partition.
//
// A key's row is the last record of one partition: the one with the highest timestamp, and on a tie the
// higher partition. Each record that changes the row emits the new row, which may be an earlier record
// of another partition. Other records are dropped. A delete of a key without a row passes too.
//
// In the result, the timestamp's column has a number that grows with each change or correction of the key. A delete
// has the other columns, such as ROWPARTITION and ROWOFFSET, of the record that caused it.
type Latest struct {
	Keys int `json:"keys"`
	// Derived means that a query writes the table, so that each key stays in one partition.
	Derived bool `json:"derived,omitempty"`
	// Previous emits the key's previous row, if it had one, before each change.
	Previous bool `json:"previous,omitempty"`
	// Superseded passes the other records too, for a join with Join.Superseded. It adds a last column, a
	// BOOLEAN that is true in those rows. Every row then has its own record's timestamp and partition.
	// Previous is not set.
	Superseded bool `json:"superseded,omitempty"`
	// Corrections emits corrections (see the package comment), whose end is a last column that it adds.
	// Superseded is not set.
	Corrections bool `json:"corrections,omitempty"`
}

// Window divides time. Tumbling and hopping windows are [start, start + Size), where start is a
// multiple of Advance and not negative. A session is [first row's time, last row's time], and takes
// in every row and session of its key that is at most Size away.
type Window struct {
	Kind format.Window `json:"kind"`
	// Size is the length of a window, or the gap of a session.
	Size int64 `json:"size,omitempty"`
	// Advance equals Size for a tumbling window, and is 0 for a session.
	Advance int64 `json:"advance,omitempty"`
	// Grace is how long after its end (for a session, its end plus the gap) a window closes. The
	// planner has applied the default.
	Grace int64 `json:"grace,omitempty"`
	// Retention is the query's RETENTION, or 0: see Sink.Retention.
	Retention int64 `json:"retention,omitempty"`
}

// Aggregate groups rows by the first Keys columns, and emits a table: the key columns, then the
// window's start and end (BIGINT) if there is a Window, then the result of each call.
//
// It drops deletes. It drops rows whose key is NULL, which with several key columns means that any
// is, unless NullKeys is set. With no key columns all rows are one group, which a query
// without a Window emits even if it is empty: over history at its end, and otherwise with Plan.Postgres at its start.
//
// Each put is added to its group, in each of its windows from the earliest on, and the group is
// emitted as a put. That row's timestamp is the highest that the group has seen (for a session, its
// end). A session that grows or merges first emits a delete for each session that it replaces.
//
// If the input is a table (Retract), a previous row is removed from its group, and the group is
// emitted, also when it is now empty. A pair within one group is emitted once. There is no Window.
type Aggregate struct {
	Keys    int    `json:"keys"`
	Calls   []Call `json:"calls"`
	Retract bool   `json:"retract,omitempty"`
	// OfTable means that the rows are a table's, even if they no longer change. The calls are then those of
	// function.ResolveOverTable. There is no Window.
	OfTable  bool    `json:"ofTable,omitempty"`
	NullKeys bool    `json:"nullKeys,omitempty"`
	Window   *Window `json:"window,omitempty"`
	// OnSource means that the one input is a source stage. A row of a tumbling or hopping window is
	// then also late once its own sender's stream time has reached the window's end plus grace.
	OnSource bool `json:"onSource,omitempty"`
	// Final emits each window once, when it closes, and neither deletes nor previous rows.
	Final bool `json:"final,omitempty"`
	// IdleTimeout, unless it is 0, is how long all senders must be idle before the watermark runs on
	// with the clock.
	IdleTimeout int64 `json:"idleTimeout,omitempty"`
	// Previous emits the group's previous result, if it had one, before each put and delete.
	Previous bool `json:"previous,omitempty"`
	// Corrections takes and emits corrections. Their end is the input's last column, and is a column of
	// the result after the key. There is no Window.
	Corrections bool `json:"corrections,omitempty"`
}

// JoinKind says what a join's inputs are.
type JoinKind string

// The kinds of joins. In all of them a NULL key matches nothing.
const (
	// StreamStream keeps both sides' puts, and drops deletes. A left row at time l matches a right
	// row at time r if l - Before <= r <= l + After. A result has the later timestamp. A row of an
	// outer side that matches nothing is padded with NULLs: at once, or if Deferred, when the watermark
	// has passed its last possible match by Grace. A row with a NULL key is padded at once on an outer
	// side. Rows are kept until the watermark has passed them by Before + After + Grace.
	StreamStream JoinKind = "stream-stream"
	// StreamTable keeps the right side's current rows and those that were recently replaced, and ignores
	// its previous rows. Each put of the left side is joined with the key's row at the put's timestamp,
	// or else with the oldest that is kept, unless that was only read ahead; with Settings.TableFirst, with the current row. It keeps its
	// timestamp. The left side's deletes are dropped. A row with a NULL key is padded if the join is LeftOuter.
	StreamTable JoinKind = "stream-table"
	// TableTable keeps both sides' current rows, and ignores previous rows of its inputs. After each
	// change it emits the key's result as a put, or a delete if the key had a result and now has
	// none. The timestamp is the later one of the change and the other side's row.
	TableTable JoinKind = "table-table"
	// ForeignKey joins two tables. The left exchange has Regroup, and its key is the foreign key. The
	// LeftKeys columns after that are the left table's own key. The join keeps the right rows by
	// key, and the left rows by foreign key and own key.
	//
	// A left previous row is forgotten, and nothing is emitted. A left put is kept and emits its
	// result. A left delete emits a delete. A change of the right side emits the result of every left
	// row that refers to it. Where an inner join has no match, the result is a delete. Every emitted
	// row, deletes included, has the left row's columns. The timestamp is the later one. A Resolve
	// step follows behind the next exchange.
	ForeignKey JoinKind = "foreign-key"
	// Symmetric joins two tables on any columns. After those, each side has its table's own key: LeftKeys and
	// RightKeys columns. An exchange has Regroup unless its columns are part of that key. The join keeps both
	// sides' rows by the join's key and their own.
	//
	// A change emits a put or a delete for each result that it affects, with the later timestamp of the two rows.
	// A change that leaves all columns as they were emits nothing. A delete has the columns of the deleted
	// result. If one key of the result can come from several tasks, a Resolve step follows behind the next exchange.
	Symmetric JoinKind = "symmetric"
)

// OfTables reports whether both inputs and the result are tables.
func (k JoinKind) OfTables() bool { return k == TableTable || k == ForeignKey || k == Symmetric }

// Join joins a stage's two inputs on their first Keys columns. Windowed sources are joined on
// the key and its window bounds, which are among those columns. A NULL in any of them matches nothing. A
// column may be an INT on one side and a BIGINT on the other.
//
// A result has the key columns (of whichever side is present), then the left side's other columns,
// then the right side's. A delete has the key columns.
type Join struct {
	Kind JoinKind `json:"kind"`
	Keys int      `json:"keys"`
	// LeftOuter and RightOuter keep the rows of that side that match nothing. A full join has both.
	LeftOuter  bool `json:"leftOuter,omitempty"`
	RightOuter bool `json:"rightOuter,omitempty"`
	// Before, After, Grace and Deferred are those of StreamStream; Grace has its default applied.
	Before   int64 `json:"before,omitempty"`
	After    int64 `json:"after,omitempty"`
	Grace    int64 `json:"grace,omitempty"`
	Deferred bool  `json:"deferred,omitempty"`
	// IdleTimeout is as in Aggregate, for an outer join that is Deferred.
	IdleTimeout int64 `json:"idleTimeout,omitempty"`
	// Superseded means that the table of StreamTable has three columns from Latest after its key: the
	// timestamp, the partition, and whether the row is superseded. A superseded row does not change the
	// current row, but takes its place among the replaced ones.
	Superseded bool `json:"superseded,omitempty"`
	// Corrections means that each table has corrections, whose end is its first column after the key.
	// TableTable and ForeignKey emit corrections too, with their end in the left side's column. On the left
	// side of ForeignKey, that column follows the row's version.
	Corrections bool `json:"corrections,omitempty"`
	// Current means that the table of StreamTable comes only from captured tables. A row of the stream waits until they
	// have what their databases had at its arrival, and is joined with the current row, whatever the timestamps are.
	Current bool `json:"current,omitempty"`
	// Compared is the number of last columns of both sides that must be equal too, and not NULL. Only StreamTable and a
	// left TableTable have any.
	Compared int `json:"compared,omitempty"`
	// LeftKeys is that of ForeignKey and Symmetric, and RightKeys that of Symmetric.
	LeftKeys  int `json:"leftKeys,omitempty"`
	RightKeys int `json:"rightKeys,omitempty"`
	// BothKeys means that the key of a Symmetric join's result consists of both tables' keys. A padded row is then
	// deleted when it finds a partner. Otherwise the joined row replaces it.
	BothKeys bool `json:"bothKeys,omitempty"`
	// Previous makes a TableTable or Symmetric join emit the key's previous result, if it had one, before each change.
	Previous bool `json:"previous,omitempty"`
}

// Resolve puts the results of a foreign-key join in order, since those of one left key may come
// from several tasks. The first Keys columns are the left table's key. The next three are the left
// row's version: the number that Latest has set, ROWPARTITION and ROWOFFSET.
//
// Resolve remembers each key's last version, and drops a row with a lower one.
// It also drops a delete unless the key's last emitted row was a put, or a left row that
// existed has changed. Columns are unchanged, but for ROWPARTITION: the join inverts its bits when
// the left row itself is deleted, and Resolve restores them.
type Resolve struct {
	Keys int `json:"keys"`
	// JoinKeys is the number of columns in the key of a Symmetric join, or else 0. Those columns take the place of
	// the version. The step then keeps a result for each of their values until a delete with the same values. The key's
	// row is the result that was added last, and is emitted when it changes.
	JoinKeys int `json:"joinKeys,omitempty"`
	// Previous emits the key's last put, unless it was deleted since, before each change.
	Previous bool `json:"previous,omitempty"`
	// Corrections takes and emits corrections, whose end is the column after the version. The rule of
	// versions then holds for each period.
	Corrections bool `json:"corrections,omitempty"`
}

// Order is one column of a sort order.
type Order struct {
	Column     int  `json:"column"`
	Descending bool `json:"descending,omitempty"`
	NullsFirst bool `json:"nullsFirst,omitempty"`
}

// Rank keeps the first Limit puts of a stream by Order, for each value of the first Keys columns
// (NULL is a value), and drops deletes. Of equal rows the earlier one ranks first. It emits the
// input's columns, then the rank from 1, a BIGINT.
//
// The result is a table whose key is the key columns and the rank: a row that enters emits a put for
// its own rank and for each rank whose row moved down. No rank is ever deleted.
// Without Order no row ever moves, so the result is a stream.
type Rank struct {
	Keys  int     `json:"keys"`
	Order []Order `json:"order,omitempty"`
	Limit int     `json:"limit"`
	// Previous emits the rank's previous row, if it had one, before each put.
	Previous bool `json:"previous,omitempty"`
}

// Collect turns changes into final rows, in a query over history. It keeps the last put for each
// value of the first Keys columns (NULL is a value), removes it at a delete, and ignores previous
// rows. At the end of the input it emits what it has, as puts, in the order in which the keys
// first came. With all columns as its key, it is DISTINCT.
type Collect struct {
	Keys int `json:"keys"`
}

// Sort keeps the puts of a query over history or a pull query, and emits them by Order at the end of
// the input. Equal rows keep their order. It is in a stage that has one task.
type Sort struct {
	Order []Order `json:"order"`
	// Keep, unless it is 0, is the number of leading rows that the query needs.
	Keep int64 `json:"keep,omitempty"`
}

// Limit ends the query once the client has received the given number of rows, from all tasks
// together. It is the last step of the last stage.
type Limit struct {
	Rows int64 `json:"rows"`
}

// WalkExpressions calls expr.Node.Walk for each expression that the step computes.
func (s *Step) WalkExpressions(visit func(*expr.Node) bool) {
	switch {
	case s.Filter != nil:
		s.Filter.Condition.Walk(visit)
	case s.Project != nil:
		for _, n := range s.Project.Exprs {
			n.Walk(visit)
		}
	case s.Explode != nil:
		for _, call := range s.Explode.Calls {
			for _, n := range call.Args {
				n.Walk(visit)
			}
		}
	}
}
