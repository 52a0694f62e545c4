package datacmd

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/cli/sqlscript"
	"github.com/polylog-mq/polylog/internal/ops/ksqltypes"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
)

// sqlSession runs statements through the SQL API. The API keeps no session, so every request
// carries the properties and the variables.
type sqlSession struct {
	app                   *app
	client                command.APIClient
	properties, variables ksqltypes.Values
	// interactive is set in the shell, which confirms more than a script does.
	interactive bool
}

// run runs a script's statements up to the first that fails.
func (s *sqlSession) run(ctx context.Context, script *sqlscript.Script) error {
	pieces := syntax.Split(script.Text)
	for _, piece := range pieces {
		err := s.statement(ctx, script, piece)
		if err == nil {
			continue
		}
		if _, hasPosition := errors.AsType[*syntax.Error](err); hasPosition || script.Path != "" || len(pieces) > 1 {
			err = script.Locate(piece, err)
		}
		return cmp.Or(ctx.Err(), err)
	}
	return nil
}

func (s *sqlSession) statement(ctx context.Context, script *sqlscript.Script, piece syntax.Piece) error {
	tree, err := piece.Parse(s.variables)
	if err != nil {
		return command.Hinted(err, "", command.ExitRefused) // as if the server had found the mistake
	}
	switch st := tree.(type) {
	case *syntax.Set:
		if st.Unset {
			delete(s.properties, st.Name)
		} else if err := plan.CheckProperty(st.Name, st.Value); err != nil {
			return command.Hinted(err, "", command.ExitRefused)
		} else {
			s.properties[st.Name] = st.Value
		}
	case *syntax.Define:
		s.define(st.Name, st.Value)
		if st.Undefine {
			delete(s.variables, st.Name)
		}
	case *syntax.RunScript:
		included, err := script.Include(st)
		if err != nil {
			return err
		}
		return s.run(ctx, included)
	case *syntax.Query, *syntax.Print:
		return s.query(ctx, piece)
	default:
		return s.execute(ctx, piece)
	}
	s.remark("Done.")
	return nil
}

// define sets a variable. Names match regardless of case.
func (s *sqlSession) define(name, value string) {
	maps.DeleteFunc(s.variables, func(other, _ string) bool { return strings.EqualFold(other, name) })
	s.variables[name] = value
}

// send sends a statement, or a GET request if its text is empty. The caller must close the response's body.
func (s *sqlSession) send(ctx context.Context, endpoint string, piece syntax.Piece) (*http.Response, error) {
	method, body := http.MethodGet, any(nil)
	if piece.Text != "" {
		method, body = http.MethodPost, ksqltypes.Request{
			KSQL:           piece.Text,
			Properties:     s.properties,
			Variables:      s.variables,
			ReportProblems: true,
		}
	}
	answer, err := s.client.Send(ctx, method, s.client.Path("sql/"+endpoint, "", ""), body)
	if err != nil {
		return nil, cmp.Or(context.Cause(ctx), err)
	}
	if answer.StatusCode == http.StatusOK {
		return answer, nil
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(io.LimitReader(answer.Body, command.MaxResponse))
	var failure ksqltypes.Error
	switch {
	case err != nil:
		return nil, fmt.Errorf("reading the response: %w", err)
	case json.Unmarshal(text, &failure) == nil && failure.Type != "":
		return nil, sqlRefusal(&failure, piece)
	case answer.StatusCode == http.StatusNotFound:
		return nil, command.Hinted(fmt.Errorf("%s has no SQL API", s.client.Base),
			"--http takes the HTTP address of a Polylog server that is new enough", command.ExitFailed)
	}
	return nil, command.RefusedBy(answer, text)
}

// ask is like send, but waits for the whole response and decodes it.
func (s *sqlSession) ask(ctx context.Context, endpoint string, piece syntax.Piece, into any) error {
	ctx, end := s.client.RequestContext(ctx, piece.Text == "")
	defer end()
	answer, err := s.send(ctx, endpoint, piece)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	if err := json.NewDecoder(io.LimitReader(answer.Body, command.MaxResponse)).Decode(into); err != nil {
		return cmp.Or(context.Cause(ctx), fmt.Errorf("%s does not respond like a Polylog server: %w", s.client.Base, err))
	}
	return nil
}

// sqlRefusal gives the server's error an exit code, and its position in the statement's script.
func sqlRefusal(failure *ksqltypes.Error, piece syntax.Piece) error {
	e := command.HintedError{Err: failure, Code: command.ExitRefused}
	if at := (syntax.Pos{Line: failure.Line, Column: failure.Column}); at.Line > 0 {
		message := strings.TrimPrefix(failure.Message, (&syntax.Error{Pos: at}).Error())
		if at.Line == 1 {
			at.Column += piece.Column - 1
		}
		at.Line += piece.Line - 1
		e.Err = &syntax.Error{Pos: at, Message: message}
	}
	switch {
	case failure.Status() == http.StatusUnauthorized:
		e.Hint = "log in with --user name:password"
	case failure.Kind == "not found":
		e.Code = command.ExitNotFound
	}
	return e
}

// execute runs a statement other than SELECT and PRINT, and prints its result.
func (s *sqlSession) execute(ctx context.Context, piece syntax.Piece) error {
	var results []json.RawMessage
	if err := s.ask(ctx, "ksql", piece, &results); err != nil {
		return err
	}
	if len(results) == 0 {
		s.remark("Done.")
	}
	for _, result := range results {
		var entity ksqltypes.Entity
		if err := json.Unmarshal(result, &entity); err != nil {
			return fmt.Errorf("reading the result: %w", err)
		}
		for _, warning := range entity.Warnings {
			s.warn(warning.Message)
		}
		var err error
		if s.structured() {
			err = s.writeJSON(result)
		} else {
			err = writeEntity(s.app.Out, &entity, s.app.Format == command.FormatWide)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *sqlSession) warn(text string) { fmt.Fprintf(s.app.Err, "warning: %s\n", text) }

// remark prints a line that only the shell shows.
func (s *sqlSession) remark(text string) {
	if s.interactive {
		fmt.Fprintln(s.app.Err, text)
	}
}

func (s *sqlSession) structured() bool {
	return s.app.Format == command.FormatJSON || s.app.Format == command.FormatYAML
}

// writeJSON prints a value as a line of JSON, or as a YAML document. Numbers keep their digits.
func (s *sqlSession) writeJSON(value []byte) error {
	if s.app.Format == command.FormatJSON {
		_, err := fmt.Fprintf(s.app.Out, "%s\n", value)
		return err
	}
	tokens := json.NewDecoder(bytes.NewReader(value))
	tokens.UseNumber()
	node, err := yamlOf(tokens)
	if err != nil {
		return fmt.Errorf("reading the result: %w", err)
	}
	fmt.Fprintln(s.app.Out, "---")
	return s.app.Show(node, nil)
}

// yamlOf converts the next JSON value, and keeps the order of an object's members.
func yamlOf(tokens *json.Decoder) (*yaml.Node, error) {
	token, err := tokens.Token()
	if err != nil {
		return nil, err
	}
	node := &yaml.Node{Kind: yaml.ScalarNode, Value: fmt.Sprint(token)}
	switch token := token.(type) {
	case nil:
		node.Value = "null"
	case string:
		err = node.Encode(token)
	case json.Delim:
		node.Kind, node.Value = yaml.SequenceNode, ""
		if token == '{' {
			node.Kind = yaml.MappingNode
		}
		for tokens.More() {
			child, err := yamlOf(tokens)
			if err != nil {
				return nil, err
			}
			node.Content = append(node.Content, child)
		}
		_, err = tokens.Token()
	}
	return node, err
}
