package console

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/polylog-mq/polylog/internal/lib/display"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/security/audit"
	"github.com/polylog-mq/polylog/internal/sql"
	"github.com/polylog-mq/polylog/internal/sql/exec"
	"github.com/polylog-mq/polylog/internal/sql/format"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

var errLoginEnded = errors.New("the login is no longer valid: log in again")

// sqlResult is what the editor shows for one statement.
type sqlResult struct {
	Statement string
	Warnings  []string
	Columns   []sqlColumn
	Rows      []sqlRow
	// Text is preformatted, such as a plan.
	Text string
	// Status sums the result up, such as "12 rows.".
	Status string
	// Live is set if rows come until the user stops the statement. The newest are then shown first.
	Live    bool
	Mistake *sqlMistake
}

// MaxRows is the number of rows that the page keeps.
func (*sqlResult) MaxRows() int { return maxSQLRows }

type sqlColumn struct{ Name, Type string }

type sqlRow struct {
	Cells     []sqlCell
	Tombstone bool
}

// sqlCell is a value. If Href is set, it is a link.
type sqlCell struct {
	Text, Href string
	Null       bool
}

// sqlRun executes the statements of the editor.
type sqlRun struct {
	q       *request
	session *sql.Session
	// send passes a part of a result to the browser. If it is nil, results collects them instead.
	send    func(event string, r *sqlResult)
	results []*sqlResult
}

func (run *sqlRun) begin(r *sqlResult) {
	if run.send == nil {
		run.results = append(run.results, r)
		return
	}
	run.send("result", r)
}

// script executes statements up to the first that fails.
func (run *sqlRun) script(ctx context.Context) {
	script := run.q.sqlScript()
	if err := run.statements(ctx, script); err != nil {
		run.begin(&sqlResult{Mistake: newSQLMistake(script, err)})
	}
}

func (run *sqlRun) statements(ctx context.Context, script string) (err error) {
	if run.session, err = run.q.sqlSession(); err != nil {
		return err
	}
	if len(script) > syntax.MaxStatementBytes {
		return fmt.Errorf("the editor runs at most %s; for more, use polylog sql -f FILE", display.Size(syntax.MaxStatementBytes))
	}
	if n := len(syntax.Split(script)); n == 0 || n > maxSQLStatements {
		return fmt.Errorf("write 1 to %d statements, such as SHOW TOPICS", maxSQLStatements)
	}
	if run.q.FormValue("from") == "start" {
		run.session.Properties["auto.offset.reset"] = "earliest"
	}
	for statement, err := range run.session.Statements(script) {
		if err == nil {
			err = run.statement(ctx, statement)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (run *sqlRun) statement(ctx context.Context, statement sql.Statement) error {
	r := &sqlResult{Statement: middle(strings.Join(strings.Fields(statement.Text), " "), maxPreview)}
	switch tree := statement.Tree.(type) {
	case *syntax.Query:
		return run.query(ctx, statement, r)
	case *syntax.Print:
		r.Live = tree.Limit == nil
		return run.print(ctx, statement, r)
	}
	result, err := run.session.Execute(ctx, statement)
	run.audit(statement, err)
	if err != nil {
		return err
	}
	if command, ok := result.Answer.(*sql.Command); ok {
		entry := audit.RequestOf(ctx)
		entry.Target = strings.TrimSpace(entry.Target + " " + command.ID)
	}
	r.Warnings = result.Warnings
	run.q.describeAnswer(r, result.Answer)
	if len(r.Rows) > maxSQLRows {
		r.Rows, r.Status = r.Rows[:maxSQLRows], fmt.Sprintf("The first %s of %s.", count(maxSQLRows), count(len(r.Rows), "row"))
	}
	run.begin(r)
	return nil
}

// audit records a statement that was denied, or that changes a connector. The request's own entry cannot
// tell their outcome, since its status is always 200. The error's message is left out: it may quote a secret.
func (run *sqlRun) audit(statement sql.Statement, err error) {
	entry, status := audit.RequestOf(run.q.Context()).Entry, http.StatusOK
	entry.Target = statement.ConnectorCommand()
	if err != nil {
		status = ops.KindOf(err).HTTPStatus()
		entry.Error = fmt.Sprint(status, " ", http.StatusText(status))
	}
	if log := run.q.c.node.Audit(); status == http.StatusForbidden {
		log.Denied(entry)
	} else if entry.Target != "" {
		log.Changed(entry)
	}
}

func (run *sqlRun) query(ctx context.Context, statement sql.Statement, r *sqlResult) error {
	rows, err := run.session.Query(ctx, statement)
	if err != nil {
		return err
	}
	defer rows.Close()
	rows.WatchProblems()
	r.Warnings, r.Live = rows.Warnings, rows.Mode == plan.Push
	for _, c := range rows.Columns {
		r.Columns = append(r.Columns, sqlColumn{c.Name, c.Type.String()})
	}
	return showRows(run, r, rows, func(row exec.Row) sqlRow {
		shownRow := sqlRow{Tombstone: row.Tombstone}
		for i, v := range row.Values {
			shownRow.Cells = append(shownRow.Cells, valueCell(rows.Columns[i].Type, v))
		}
		return shownRow
	}, func() string { return problemsNote(rows) })
}

func valueCell(t *types.Type, v types.Value) sqlCell {
	var text []byte
	switch {
	case v.Null:
		return sqlCell{Null: true}
	case t.Kind == types.String && isText(v.Bytes):
		text = v.Bytes
	case t.Kind == types.String || t.Nested():
		text = format.AppendJSON(nil, t, v)
	default:
		text = []byte(strings.Trim(string(format.AppendJSON(nil, t, v)), `"`))
	}
	return sqlCell{Text: shortened(text)}
}

func shortened(text []byte) string {
	if len(text) > maxSQLCell {
		return shown(text, maxSQLCell) + "…"
	}
	return string(text)
}

func (run *sqlRun) print(ctx context.Context, statement sql.Statement, r *sqlResult) error {
	printer, err := run.session.Print(ctx, statement)
	if err != nil {
		return err
	}
	defer printer.Close()
	r.head("Written", "Partition/offset", "Key", "Value")
	return showRows(run, r, printer, func(p sql.Printed) sqlRow {
		return sqlRow{
			Cells: textCells(moment(p.Timestamp), fmt.Sprint(p.Partition, "/", p.Offset), shortened([]byte(p.Key)), shortened([]byte(p.Value))),
		}
	}, func() string { return "" })
}

// batches is a running SELECT or PRINT.
type batches[T any] interface {
	Next() bool
	Batch() []T
	Err() error
	End() sql.End
}

// showRows shows the first maxSQLRows rows of a statement that ends, or the newest of a live one.
func showRows[T any](run *sqlRun, r *sqlResult, source batches[T], convert func(T) sqlRow, problems func() string) error {
	if r.Live && run.send == nil {
		return errors.New("a statement that waits for new rows needs JavaScript; leave out EMIT CHANGES to query the stored rows")
	}
	r.Status = "Waiting for rows…"
	run.begin(r)
	total, cut := 0, false
	status := func(ending string) {
		r.Status = count(total, "row")
		if r.Live && total > maxSQLRows {
			r.Status += ", of which the newest " + count(maxSQLRows) + " are shown"
		}
		r.Status += ending + problems()
		if run.send != nil {
			run.send("status", r)
		}
	}
	for !cut && source.Next() {
		if !run.q.stillLoggedIn() {
			return errLoginEnded
		}
		batch := source.Batch()
		cut = !r.Live && total+len(batch) > maxSQLRows
		if cut {
			batch = batch[:maxSQLRows-total]
		}
		total += len(batch)
		for _, row := range batch[max(len(batch)-maxSQLRows, 0):] {
			r.Rows = append(r.Rows, convert(row))
		}
		if run.send != nil {
			if len(r.Rows) > 0 {
				run.send("rows", r)
			}
			r.Rows = nil
			status(".")
		}
	}
	switch {
	case cut:
		status(". There are more: narrow the query, or run it with polylog sql.")
	case source.End() == sql.Terminated:
		status(". The query was terminated.")
	default:
		status(".")
	}
	return source.Err()
}

// problemsNote returns sentences about the rows that a query has dropped or could not compute, or "".
func problemsNote(rows *sql.Rows) string {
	var parts []string
	for _, p := range problemsOf(new(rows.Counters())) {
		if p.counter.Warns() {
			parts = append(parts, " "+p.Reason+": "+count(p.Count, "row")+".")
		}
	}
	if latest := rows.LastProblem(); latest != "" {
		parts = append(parts, " The latest problem: "+latest+".")
	}
	return strings.Join(parts, "")
}
