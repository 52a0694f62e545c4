package console

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"unicode/utf16"

	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/connectors"
	"github.com/polylog-mq/polylog/internal/protocol/listen"
	"github.com/polylog-mq/polylog/internal/security/audit"
	"github.com/polylog-mq/polylog/internal/sql"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
)

// sqlEditorPage is the data of the SQL editor.
type sqlEditorPage struct {
	Script   string
	Earliest bool
	// Relations are the first maxSQLRelations of the vhost's streams and tables, and Total counts all.
	Relations []*plan.Relation
	Total     int
	// Results is filled only for a browser without JavaScript.
	Results []*sqlResult
}

// sqlSession returns a new session of the user in the request's vhost.
func (q *request) sqlSession() (*sql.Session, error) {
	engine := q.c.node.SQL()
	if engine == nil {
		return nil, ops.Errorf(ops.Unavailable, "SQL is not available until the node has started")
	}
	session := engine.NewSession(q.who, q.vhost)
	session.Memory, session.Disconnect = listen.AnswerMemoryOf(q.Context()), func() { listen.Disconnect(q.Request) }
	session.Connectors = connectors.SQLConnectors(q.c.node, q.who, q.vhost)
	return session, nil
}

// sqlAnswer executes one statement, whose answer must have the given type.
func sqlAnswer[T sql.Answer](q *request, statement string) (answer T, err error) {
	session, err := q.sqlSession()
	if err != nil {
		return answer, err
	}
	ctx, cancel := context.WithTimeout(q.Context(), actionTime)
	defer cancel()
	parsed, err := session.Parse(statement)
	var result *sql.Result
	if err == nil {
		result, err = session.Execute(ctx, parsed)
	}
	if failure, ok := errors.AsType[*sql.Error](err); ok { // the user has not seen the statement
		return answer, ops.Errorf(ops.KindOf(err), "%s", failure.Message)
	} else if err != nil {
		return answer, err
	}
	answer, ok := result.Answer.(T)
	if !ok {
		return answer, wrong("%s has an answer that this page cannot show", statement)
	}
	return answer, nil
}

// selectAll returns a statement that shows the first rows of a topic, queue, stream or table.
func selectAll(name string) string {
	return "SELECT *\nFROM " + syntax.FormatName(name) + "\nLIMIT 100;"
}

// sqlEditor shows the editor. A link can fill in statements, but never runs them.
func sqlEditor(q *request) (*view, error) { return q.editorView(nil) }

func (q *request) editorView(results []*sqlResult) (*view, error) {
	session, err := q.sqlSession()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(q.Context()), actionTime) // the statements may have used up the request's time
	defer cancel()
	names, err := session.Names(ctx)
	if err != nil {
		return nil, err
	}
	p := &sqlEditorPage{
		Script: q.sqlScript(), Earliest: q.FormValue("from") == "start", Results: results,
		Relations: names.Relations[:min(len(names.Relations), maxSQLRelations)], Total: len(names.Relations),
	}
	return &view{page: "sql", Title: "SQL", Scripts: []string{"sql.js"}, Data: p}, nil
}

// sqlScript returns the editor's text, with the line ends that it has in the browser.
func (q *request) sqlScript() string { return strings.ReplaceAll(q.FormValue("sql"), "\r\n", "\n") }

// runSQL executes the editor's statements for a browser without JavaScript.
func runSQL(q *request) (*view, error) {
	run := &sqlRun{q: q}
	run.script(q.Context())
	return q.editorView(run.results)
}

// streamSQL executes the editor's statements, and sends their results as server-sent events:
// "result" begins a statement's result, "rows" adds to it, "status" replaces its summary, and
// "done" ends the run. The run ends when the browser disconnects, the login ends or the server stops.
func streamSQL(q *request) {
	ctx, cancel := context.WithCancelCause(q.Context())
	defer cancel(nil)
	watcher := *q // checking a login changes the request and its audit entry
	watcher.Request = q.WithContext(audit.WithRequest(ctx, new(audit.Request)))
	go func() {
		for watcher.pause(tick) {
			if !watcher.stillLoggedIn() {
				cancel(errLoginEnded)
			}
		}
		cancel(ops.ErrStopping)
	}()
	e, f := newEvents(q), &frame{view: &view{}, q: q}
	run := &sqlRun{q: q, send: func(event string, r *sqlResult) {
		var b bytes.Buffer
		if templates()["sql"].ExecuteTemplate(&b, event, titled{f, "", r}) != nil || !e.send(event, b.Bytes()) {
			cancel(nil)
		}
	}}
	run.script(ctx)
	e.send("done", []byte("done"))
}

// sqlMistake is an error, with the line of the editor's text in which it is.
type sqlMistake struct {
	Message string
	// Line is 0 if the error has no position.
	syntax.Pos
	// Before, At and After are the parts of the line.
	Before, At, After string
	// Start and End bound At in the editor's text, in UTF-16 units as JavaScript counts them.
	Start, End int
}

func newSQLMistake(script string, err error) *sqlMistake {
	failure, ok := errors.AsType[*sql.Error](err)
	if !ok {
		return &sqlMistake{Message: err.Error()}
	}
	m, lines := &sqlMistake{Message: failure.Message}, strings.SplitAfter(script, "\n")
	if failure.Line < 1 || failure.Line > len(lines) {
		return m
	}
	line := []rune(strings.TrimSuffix(lines[failure.Line-1], "\n"))
	column := min(max(failure.Column-1, 0), len(line))
	rest := string(line[column:min(len(line), column+maxPreview)])
	end := strings.IndexAny(rest, " \t,;()")
	if end < 0 {
		end = len(rest)
	} else if end == 0 {
		end = 1
	}
	m.Pos, m.Before, m.At, m.After = failure.Pos, string(line[max(column-maxPreview, 0):column]), rest[:end], rest[end:]
	m.Start = len(utf16.Encode([]rune(strings.Join(lines[:failure.Line-1], "") + string(line[:column]))))
	m.End = m.Start + len(utf16.Encode([]rune(m.At)))
	return m
}
