package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
)

// StatementTimeout bounds a statement that Query or Run sends, so that a lock or a frozen server
// shows as an error.
const StatementTimeout = time.Minute

// OffsetsTable is the table in which the sink keeps its offsets. The source never captures it.
const OffsetsTable = "polylog_offsets"

// Conn is a connection. It is not safe for concurrent use.
type Conn struct{ Driver *pgconn.PgConn }

// Row is a row of a result as text. NULL is the empty string.
type Row []string

// Bool returns a boolean column.
func (r Row) Bool(i int) bool { return r[i] == "t" }

// Int returns an integer column, and 0 for NULL.
func (r Row) Int(i int) int64 {
	n, _ := strconv.ParseInt(r[i], 10, 64)
	return n
}

// Query runs one statement, whose parameters are formatted as by fmt.Sprint, and returns its rows.
func (c *Conn) Query(ctx context.Context, sql string, parameters ...any) ([]Row, error) {
	ctx, cancel := context.WithTimeout(ctx, StatementTimeout)
	defer cancel()
	values := make([][]byte, len(parameters))
	for i, p := range parameters {
		values[i] = fmt.Append([]byte{}, p)
	}
	result := c.Driver.ExecParams(ctx, sql, values, nil, nil, nil).Read()
	return rowsOf(result), Classify(result.Err)
}

// Run runs statements without parameters, as one transaction unless they say otherwise.
func (c *Conn) Run(ctx context.Context, sql string) error {
	ctx, cancel := context.WithTimeout(ctx, StatementTimeout)
	defer cancel()
	return Classify(c.Driver.Exec(ctx, sql).Close())
}

// Command runs a command of the replication protocol, without a time limit, and returns its one row.
func (c *Conn) Command(ctx context.Context, command string, columns int) (Row, error) {
	results, err := c.Driver.Exec(ctx, command).ReadAll()
	if err != nil {
		return nil, Classify(err)
	}
	if len(results) != 1 || len(results[0].Rows) != 1 || len(results[0].Rows[0]) < columns {
		return nil, errors.New("the server's answer to a replication command has an unknown form")
	}
	return rowsOf(results[0])[0], nil
}

func rowsOf(result *pgconn.Result) []Row {
	rows := make([]Row, len(result.Rows))
	for i, values := range result.Rows {
		for _, v := range values {
			rows[i] = append(rows[i], string(v))
		}
	}
	return rows
}

// Close closes the connection, which ends its transaction. It does nothing for nil.
func (c *Conn) Close() {
	if c != nil {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		_ = c.Driver.Close(ctx) // the socket is closed in any case
	}
}

// Quote returns a name, or the parts of a qualified name, as SQL.
func Quote(parts ...string) string {
	quoted := make([]string, len(parts))
	for i, part := range parts {
		quoted[i] = `"` + strings.ReplaceAll(part, `"`, `""`) + `"`
	}
	return strings.Join(quoted, ".")
}

// Literal returns a text, which must have no zero byte, as a constant in SQL.
func Literal(text string) string { return "'" + strings.ReplaceAll(text, "'", "''") + "'" }

// QuoteAll returns names as a list in SQL.
func QuoteAll(names []string) string {
	quoted := make([]string, len(names))
	for i, name := range names {
		quoted[i] = Quote(name)
	}
	return strings.Join(quoted, ", ")
}

// CheckName returns an error unless PostgreSQL stores a name as it is.
func CheckName(name string) error {
	const maxNameBytes = 63
	if name == "" || len(name) > maxNameBytes || strings.ContainsRune(name, 0) {
		return fmt.Errorf("a name in PostgreSQL has 1 to %d bytes, none of which is zero", maxNameBytes)
	}
	return nil
}

// Code returns the SQLSTATE of an error that the server has sent, or "".
func Code(err error) string {
	if answer, ok := errors.AsType[*pgconn.PgError](err); ok {
		return answer.Code
	}
	return ""
}

// The beginnings of the SQLSTATEs that a retry does not cure.
var (
	// dataCodes blame a row: a bad value, a constraint, a trigger or a size limit.
	dataCodes = []string{"21", "22", "23", "27", "44", "54", "P0"}
	// statementCodes blame a statement: a missing object, right or feature.
	statementCodes = []string{"0A", "2F", "38", "39", "3F", "42", "55000"}
)

func hasCode(err error, codes []string) bool {
	code := Code(err)
	return slices.ContainsFunc(codes, func(prefix string) bool { return strings.HasPrefix(code, prefix) })
}

// RefusesData reports whether the server has refused a statement because of the data in it.
func RefusesData(err error) bool { return hasCode(err, dataCodes) }

// Classify marks an error of the driver as temporary, unless a retry would fail in the same way.
func Classify(err error) error {
	if _, tooLarge := errors.AsType[*pgproto3.ExceededMaxBodyLenErr](err); tooLarge {
		return ErrRowTooLarge
	}
	if RefusesData(err) || hasCode(err, statementCodes) {
		return err
	}
	return plugin.Temporary(err)
}

// ErrRowTooLarge means that a message exceeds MaxMessageBytes.
var ErrRowTooLarge = fmt.Errorf("a row has more than %d MiB as text: leave its table out", MaxMessageBytes>>20)
