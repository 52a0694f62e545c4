package sql

import (
	"context"
	"iter"
	"log/slog"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/lib/budget"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/exec"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/store"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/types"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// Options holds an engine's dependencies. All but Workers are required.
type Options struct {
	Broker *broker.Broker
	// Jobs runs the persistent queries.
	Jobs   *job.Runtime
	Clock  clock.Clock
	Logger *slog.Logger
	// Budget is the memory budget that the buffers of clients' queries count against.
	Budget *budget.Budget
	// Memory is the setting sql.memory, which the persistent queries share.
	Memory *store.Memory
	// Workers bounds the clients' queries that compute at once. Default: half the cores, at least one.
	Workers int
}

// Engine executes SQL at one node. It has no goroutine or timer of its own, and is safe for
// concurrent use.
type Engine struct{ opts Options }

// New returns an engine. It allocates almost nothing.
func New(o Options) *Engine { return &Engine{opts: o} }

// Close ends the queries that clients wait for, with an error of the kind Unavailable.
func (*Engine) Close() {}

// Totals sums up SQL at one node.
type Totals struct {
	// Streams and Tables count the relations of all tenants.
	Streams, Tables int
	// Persistent counts the persistent queries of all tenants by state.
	Persistent map[State]int
	// Clients is the number of queries and PRINT statements that clients of this node wait for.
	Clients int
	// Statements counts the statements since the node started, and Failures those with an error.
	Statements, Failures int64
	// RowsSent counts the rows that clients' queries have returned since the node started.
	RowsSent int64
	// MemoryBytes is the part of sql.memory that is in use, and MemoryLimit is the setting.
	MemoryBytes, MemoryLimit int64
}

// Totals returns the node's totals. It does not block, and is cheap while SQL is unused.
func (*Engine) Totals() Totals { return Totals{} }

// TenantQuery is a persistent query with its tenant, which is "" for the default tenant.
type TenantQuery struct {
	Tenant string
	*Query
}

// PersistentQueries returns the persistent queries of all tenants with their Status, for metrics
// and health. It checks no rights. A query whose status cannot be read before the context ends has none.
func (*Engine) PersistentQueries(context.Context) []TenantQuery { return nil }

// Session executes the statements of one client. Creating one is cheap, so a front end may create
// one for each request. It is not safe for concurrent use, but the Rows, Printers and Inserters that
// it returns are independent of it.
type Session struct {
	// Properties and Variables are never nil. SET, UNSET, DEFINE and UNDEFINE change them, and so
	// may the caller between statements. An invalid property fails the next statement that is
	// planned; plan.CheckProperty finds it earlier.
	Properties, Variables map[string]string
}

// NewSession returns a session of an authenticated or anonymous principal in a tenant ("" or "/" is
// the default tenant). Each statement checks that the tenant exists and the principal may use it.
func (*Engine) NewSession(access.Principal, string) *Session {
	return &Session{Properties: map[string]string{}, Variables: map[string]string{}}
}

// Statement is a parsed statement.
type Statement struct {
	// Text is the statement as the user wrote it.
	Text string
	// Tree is a *syntax.Query for Session.Query, a *syntax.Print for Session.Print, and anything
	// else for Session.Execute.
	Tree syntax.Statement
}

// Statements yields the statements of a script; the last one needs no semicolon. It parses each
// just before yielding it, so a DEFINE that the caller has executed applies to the next. It ends
// after the first error.
func (*Session) Statements(string) iter.Seq2[Statement, error] {
	return func(yield func(Statement, error) bool) { yield(Statement{}, errPending) }
}

// Parse parses a text that must be exactly one statement.
func (*Session) Parse(string) (Statement, error) { return Statement{}, errPending }

// Execute executes a statement other than SELECT and PRINT. FLUSH and ASSERT may wait for long, and
// end with the context.
func (*Session) Execute(context.Context, Statement) (*Result, error) { return nil, errPending }

// Run executes the statements of a script up to the first that fails, and returns the results of
// those before it. The script must have no SELECT or PRINT.
func (*Session) Run(context.Context, string) ([]*Result, error) { return nil, errPending }

// Names are the names that a principal can use in statements, for completion. Each list is sorted.
// Functions are listed by package function, and keywords by package syntax.
type Names struct {
	// Relations are the streams and tables, with their columns. They are read-only.
	Relations              []*plan.Relation
	Topics, Types, Queries []string
}

// Names returns the names of the objects that the principal may describe.
func (*Session) Names(context.Context) (*Names, error) { return nil, errPending }

// End says why a query or a PRINT has ended.
type End uint8

// The reasons. NotEnded also stands for an error.
const (
	NotEnded     End = iota
	Completed        // a pull query or a query over history has returned all its rows
	LimitReached     // LIMIT
	Terminated       // TERMINATE or Session.CloseQuery
)

// Rows is a running SELECT. It computes only during Next, so a slow client delays nothing else. It
// is not safe for concurrent use.
//
//	rows, err := session.Query(ctx, statement)
//	defer rows.Close()
//	for rows.Next() { send(rows.Batch()) }
//	rows.Err(), rows.End()
type Rows struct {
	// ID is unique in the cluster. SHOW QUERIES at this node lists it.
	ID string
	// Mode is plan.Push, plan.Pull or plan.History.
	Mode plan.Mode
	// Client has the columns, says which are keys, and whether rows can be tombstones. It is read-only.
	*plan.Client
	Warnings []string
}

// Query starts a SELECT. When it returns, the offsets at which the query begins are fixed: a push
// query sees every record that is written afterwards, and any other query sees every record that
// was committed before. The query ends with the context. The caller must call Rows.Close.
func (*Session) Query(context.Context, Statement) (*Rows, error) { return nil, errPending }

// Next waits for at least one row, and returns false when the query has ended.
func (*Rows) Next() bool { return false }

// Batch returns the rows that Next has found. They are valid until the next call of Next or Close.
// format.AppendJSON writes a value as JSON.
func (*Rows) Batch() []exec.Row { return nil }

// Err returns the error that has ended the query, or nil.
func (*Rows) Err() error { return errPending }

// End says why the query has ended without an error.
func (*Rows) End() End { return NotEnded }

// Counters returns the counts so far, such as those of the records that could not be decoded.
func (*Rows) Counters() exec.Counters { return exec.Counters{} }

// Close ends the query and releases its memory. It may be called more than once.
func (*Rows) Close() {}

// CloseQuery ends a query or a PRINT that a client of this node waits for. The principal must be the
// one that started it, or an administrator.
func (*Session) CloseQuery(string) error { return errPending }

// Printer is a running PRINT. It is used like Rows.
type Printer struct {
	// ID can be passed to Session.CloseQuery.
	ID    string
	Topic string
}

// Printed is a record as PRINT shows it.
type Printed struct {
	Partition int32
	Offset    record.Offset
	// Timestamp is in ms since 1970.
	Timestamp int64
	// Key and Value are text: JSON for a record with a registered schema, the bytes themselves if
	// they are text, hexadecimal after "0x" if they are not, and "<null>" for null.
	Key, Value string
	// KeyFormat and ValueFormat name what Key and Value were read as: "AVRO", "PROTOBUF", "JSON_SR",
	// "JSON", "KAFKA_STRING" or "BYTES", and "" for null.
	KeyFormat, ValueFormat string
}

// String returns the record as one line: "rowtime: ..., key: ..., value: ..., partition: ...".
func (*Printed) String() string { return "" }

// Print starts a PRINT, as Query starts a SELECT. The caller must call Printer.Close.
func (*Session) Print(context.Context, Statement) (*Printer, error) { return nil, errPending }

// Next waits for at least one record, and returns false when the PRINT has ended.
func (*Printer) Next() bool { return false }

// Batch returns the records that Next has found. The slice is valid until the next call of Next.
func (*Printer) Batch() []Printed { return nil }

// Err returns the error that has ended the PRINT, or nil.
func (*Printer) Err() error { return errPending }

// End says why the PRINT has ended without an error.
func (*Printer) End() End { return NotEnded }

// Close ends the PRINT. It may be called more than once.
func (*Printer) Close() {}

// Inserter writes rows to the topic of a stream or table. It holds nothing that must be released,
// and is not safe for concurrent use.
type Inserter struct {
	// Columns are the key columns and the value columns.
	Columns []types.Field
}

// NewInserter returns an Inserter for a target that is written as in a statement: without
// quotes its case does not matter.
func (*Session) NewInserter(context.Context, string) (*Inserter, error) { return nil, errPending }

// Insert writes rows, and returns when they are committed. Each row is a JSON object, whose
// members match columns as those of a JSON record do; a missing column is NULL. Rows with the same
// key keep their order, and rows that are passed together share commits. The first n rows are
// written. If n < len(rows), err is about rows[n]; if that row itself is invalid, no later row is written.
func (*Inserter) Insert(context.Context, [][]byte) (n int, err error) { return 0, errPending }

var errPending = &Error{Kind: Internal, Message: "not implemented"}
