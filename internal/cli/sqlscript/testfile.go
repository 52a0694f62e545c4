package sqlscript

import (
	"errors"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/sql/syntax"
)

// Test is one test of a test file.
type Test struct {
	// Name is "" if the file has no --@test directive.
	Name string

	script     *Script
	statements []syntax.Piece
	// expectation is the directive that says that the test must fail, or nil. The failure's text
	// must contain message.
	expectation *syntax.Piece
	message     string
}

// Tests cuts a test file into its tests. Statements before the first --@test directive are the
// start of every test; a file without that directive is one test.
func (s *Script) Tests() ([]*Test, error) {
	setup := &Test{script: s}
	tests, current := []*Test{}, setup
	for _, piece := range withDirectives(s.Text) {
		directive, ok := cutDirective(piece.Text)
		if !ok {
			current.statements = append(current.statements, piece)
			continue
		}
		name, value, _ := strings.Cut(directive, ":")
		name, value = strings.ToLower(strings.TrimSpace(name)), strings.TrimSpace(value)
		switch name {
		case "test":
			if value == "" {
				return nil, s.Locate(piece, errors.New("the test has no name: write --@test: NAME"))
			}
			current = &Test{Name: value, script: s, statements: slices.Clip(setup.statements)}
			tests = append(tests, current)
		case "expected.message":
			current.message = value
			fallthrough
		case "expected.error": // its value names a Java class, which has no meaning here
			current.expectation = &piece
		default:
			return nil, s.Locate(piece, errors.New("there is no such directive: write --@test:, --@expected.error: or --@expected.message: instead"))
		}
	}
	switch {
	case len(tests) > 0 && setup.expectation != nil:
		return nil, s.Locate(*setup.expectation, errors.New("the directive belongs to no test: move it below a --@test: line"))
	case len(tests) > 0:
		return tests, nil
	case len(setup.statements) == 0:
		return nil, errors.New(s.Path + " has no statements")
	}
	return []*Test{setup}, nil
}

// cutDirective returns what follows the "--@" of a comment. It also accepts "-- @test" and
// "-- @expected", which formatters make of a directive, and which must not be skipped silently.
func cutDirective(comment string) (directive string, ok bool) {
	rest, ok := strings.CutPrefix(comment, "--")
	trimmed := strings.TrimSpace(rest)
	if ok && (strings.HasPrefix(rest, "@") || strings.HasPrefix(trimmed, "@test:") || strings.HasPrefix(trimmed, "@expected.")) {
		return trimmed[1:], true
	}
	return "", false
}

// withDirectives returns a script's statements, and the directives between them.
func withDirectives(text string) (all []syntax.Piece) {
	statements, line := syntax.Split(text), 1
	for text != "" {
		r, n := utf8.DecodeRuneInString(text)
		switch {
		case len(statements) > 0 && statements[0].Line == line && strings.HasPrefix(text, statements[0].Text):
			all, n, statements = append(all, statements[0]), len(statements[0].Text), statements[1:]
		case unicode.IsSpace(r):
		case strings.HasPrefix(text, "--"):
			comment, _, _ := strings.Cut(text, "\n")
			if _, ok := cutDirective(comment); ok {
				all = append(all, syntax.Piece{Pos: syntax.Pos{Line: line, Column: 1}, Text: comment})
			}
			n = len(comment)
		case strings.HasPrefix(text, "/*"):
			comment, _, _ := strings.Cut(text[2:], "*/")
			n = min(len(comment)+len("/**/"), len(text))
		}
		line, text = line+strings.Count(text[:n], "\n"), text[n:]
	}
	return all
}
