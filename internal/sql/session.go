package sql

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"maps"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// Session executes the statements of one client. Creating one is cheap, so a front end may create
// one for each request. It is not safe for concurrent use, but the Rows, Printers and Inserters that
// it returns are independent of it.
type Session struct {
	// imported is set while Import executes a statement.
	imported imported
	// Properties and Variables are never nil. SET, UNSET, DEFINE and UNDEFINE change them, and so
	// may the caller between statements. An invalid property fails the next statement that is
	// planned; plan.CheckProperty finds it earlier.
	Properties, Variables map[string]string
	// Memory, if set, is reserved for the tree and the plan of a statement, from parsing it until it is
	// executed or its query has started.
	Memory RequestMemory
	// Disconnect, if set, is called on another goroutine when the client of a query stalls while it
	// holds memory. It must interrupt the front end's write, so that the front end closes the query.
	Disconnect func()
	// Connectors, if set, allows the statements about connectors.
	Connectors Connectors

	caller
	// reserved is the number of bytes taken from Memory.
	reserved int
}

// RequestMemory is the memory budget's reservation for the request that a session serves.
type RequestMemory interface {
	// Take waits until n more bytes are reserved.
	Take(n int) error
	// Give releases n bytes.
	Give(n int)
}

func (s *Session) reserve(bytes int) error {
	if s.Memory == nil {
		return nil
	}
	err := s.Memory.Take(bytes)
	if err == nil {
		s.reserved += bytes
	}
	return err
}

func (s *Session) release() {
	if s.reserved > 0 {
		s.Memory.Give(s.reserved)
		s.reserved = 0
	}
}

// planBytes estimates the memory of a statement's text, tree and plan.
func planBytes(text string, parts int) int {
	return 2*len(text) + max(syntax.CountTokens(text)*tokenBytes, parts*partBytes)
}

// NewSession returns a session of an authenticated or anonymous principal in a tenant ("" or "/" is
// the default tenant). Each statement checks that the tenant exists and the principal may use it.
func (e *Engine) NewSession(who access.Principal, tenant string) *Session {
	return &Session{Properties: map[string]string{}, Variables: map[string]string{}, caller: caller{e, who, shard.TenantKey(tenant)}}
}

// Statement is a parsed statement.
type Statement struct {
	// Text is the statement as the user wrote it, with the values of its variables, but without a connector's settings.
	Text string
	// Tree is a *syntax.Query for Session.Query, a *syntax.Print for Session.Print, and anything
	// else for Session.Execute.
	Tree syntax.Statement
}

// Statements yields the statements of a script; the last one needs no semicolon. It parses each
// just before yielding it, so a DEFINE that the caller has executed applies to the next. It ends
// after the first error.
func (s *Session) Statements(script string) iter.Seq2[Statement, error] {
	return func(yield func(Statement, error) bool) {
		for piece := range syntax.Pieces(script) {
			if statement, err := s.parse(piece); !yield(statement, err) || err != nil {
				return
			}
		}
	}
}

// Parse parses a text that must be exactly one statement.
func (s *Session) Parse(text string) (Statement, error) {
	var pieces []syntax.Piece
	for piece := range syntax.Pieces(text) {
		pieces = append(pieces, piece)
		if len(pieces) > 1 {
			break
		}
	}
	switch len(pieces) {
	case 0:
		return Statement{}, asError(errorf(Syntax, nil, "the text has no statement"), text)
	case 1:
		pieces[0].Text = strings.Clone(pieces[0].Text) // a query must not keep the comments around it
		return s.parse(pieces[0])
	default:
		return Statement{}, asError(errorf(Invalid, pieces[1], "only one statement is allowed here: send the others separately"), text)
	}
}

func (s *Session) parse(piece syntax.Piece) (statement Statement, err error) {
	err = s.engine.guard(piece.Text, func() (err error) {
		s.release()
		if err := s.reserve(syntax.CountTokens(piece.Text) * tokenBytes); err != nil {
			return err
		}
		statement.Tree, err = piece.Parse(s.Variables)
		if err == nil {
			statement.Text, err = syntax.Substitute(piece.Text, s.Variables)
		}
		switch statement.Tree.(type) {
		case *syntax.CreateConnector, *syntax.Define:
			statement.Text = syntax.HideSecrets(statement.Text)
		}
		return err
	})
	if err != nil {
		s.engine.statements.Add(1)
		s.engine.failures.Add(1)
	}
	return statement, err
}

// attempt counts a statement, and runs f if the principal may use the tenant.
func (s *Session) attempt(text string, f func() error) error {
	defer s.release()
	s.engine.statements.Add(1)
	err := s.engine.guard(text, func() error {
		if err := s.enter(); err != nil {
			return err
		}
		return f()
	})
	if err != nil {
		s.engine.failures.Add(1)
	}
	return err
}

// Execute executes a statement other than SELECT and PRINT. FLUSH and ASSERT may wait for long, and
// end with the context.
func (s *Session) Execute(ctx context.Context, statement Statement) (*Result, error) {
	x := &execution{Session: s, statement: statement, result: Result{Text: statement.Text}}
	err := s.attempt(statement.Text, func() (err error) {
		err = context.Cause(ctx)
		if err == nil {
			x.result.Answer, err = x.execute(ctx)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return &x.result, nil
}

// Run executes the statements of a script up to the first that fails, and returns the results of
// those before it. The script must have no SELECT or PRINT.
func (s *Session) Run(ctx context.Context, script string) (results []*Result, _ error) {
	for statement, err := range s.Statements(script) {
		if err != nil {
			return results, err
		}
		result, err := s.Execute(ctx, statement)
		if err != nil {
			return results, err
		}
		results = append(results, result)
	}
	return results, nil
}

// execution is one call of Execute.
type execution struct {
	*Session
	statement Statement
	result    Result
}

func (x *execution) warn(format string, args ...any) {
	x.result.Warnings = append(x.result.Warnings, fmt.Sprintf(format, args...))
}

func (x *execution) execute(ctx context.Context) (Answer, error) {
	switch tree := x.statement.Tree.(type) {
	case *syntax.Set:
		return x.set(tree)
	case *syntax.Define:
		return x.define(tree)
	case *syntax.InsertValues:
		return x.insertValues(ctx)
	case *syntax.DescribeFunction:
		return describeFunction(tree)
	case *syntax.Query, *syntax.Print:
		return nil, errorf(Invalid, tree, "this statement returns rows: send it alone, as a query")
	case *syntax.RunScript:
		return nil, errorf(Invalid, tree, "the server reads no files: run the script with polylog sql -f, or send its statements")
	case *syntax.AssertValues, *syntax.AssertRelation:
		return nil, errorf(Invalid, tree, "this ASSERT belongs in a test file: run the file with polylog sql test")
	}
	// The other statements must see what was changed through other nodes. A client that has given
	// up during that wait may have continued at another node.
	if err := cmp.Or(x.engine.broker.Metadata.AwaitDefinitions(), context.Cause(ctx)); err != nil {
		return nil, err
	}
	switch tree := x.statement.Tree.(type) {
	case *syntax.Show:
		return x.show(ctx, tree)
	case *syntax.Describe:
		return x.describe(ctx, tree)
	case *syntax.CreateConnector, *syntax.DropConnector, *syntax.DescribeConnector:
		return x.aboutConnectors(ctx)
	case *syntax.Explain:
		return x.explain(ctx, tree)
	case *syntax.Control:
		return x.control(ctx, tree)
	case *syntax.AlterQuery:
		return x.changeOwner(shard.ClientOf(ctx), tree)
	case *syntax.Flush:
		return x.flush(ctx, tree)
	case *syntax.AssertTopic:
		return x.assertTopic(ctx, tree)
	case *syntax.AssertSchema:
		return x.assertSchema(ctx, tree)
	default:
		return x.change(ctx)
	}
}

func (s *Session) set(tree *syntax.Set) (Answer, error) {
	if !tree.Unset {
		if err := plan.CheckProperty(tree.Name, tree.Value); err != nil {
			return nil, errorf(Invalid, tree, "%w", err)
		}
	}
	maps.DeleteFunc(s.Properties, func(name, _ string) bool { return plan.PropertyName(name) == plan.PropertyName(tree.Name) })
	switch {
	case tree.Unset:
		return &Done{fmt.Sprintf("Property %s unset.", syntax.QuoteString(tree.Name))}, nil
	case len(s.Properties) >= maxSessionEntries:
		return nil, errorf(Invalid, tree, "a session can have %d properties: UNSET some", maxSessionEntries)
	}
	s.Properties[tree.Name] = tree.Value
	return &Done{fmt.Sprintf("Property %s set to %s.", syntax.QuoteString(tree.Name), syntax.QuoteString(tree.Value))}, nil
}

func (s *Session) define(tree *syntax.Define) (Answer, error) {
	maps.DeleteFunc(s.Variables, func(name, _ string) bool { return strings.EqualFold(name, tree.Name) })
	switch {
	case tree.Undefine:
		return &Done{fmt.Sprintf("Variable %s undefined.", tree.Name)}, nil
	case len(s.Variables) >= maxSessionEntries:
		return nil, errorf(Invalid, tree, "a session can have %d variables: UNDEFINE some", maxSessionEntries)
	}
	s.Variables[tree.Name] = tree.Value
	return &Done{fmt.Sprintf("Variable %s defined.", tree.Name)}, nil
}
