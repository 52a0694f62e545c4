package sqlscript

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"golang.org/x/text/width"

	"github.com/polylog-mq/polylog/internal/lib/textfile"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
)

// Script is the text of SQL statements, with its origin.
type Script struct {
	// Path is "" for statements that do not come from a file.
	Path string
	Text string

	// depth counts the RUN SCRIPT statements that led to the script.
	depth int
}

// Read reads a script in UTF-8, or in UTF-16 with a byte-order mark. All line ends become "\n".
func Read(r io.Reader) (*Script, error) {
	text, err := textfile.Read(r)
	if err != nil {
		return nil, err
	}
	return &Script{Text: textfile.UnixLines(string(text))}, nil
}

// ReadFile is like Read, for a file.
func ReadFile(path string) (*Script, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	s, err := Read(f)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	s.Path = path
	return s, nil
}

// Include reads the script that one of s's statements names. A relative path is looked up beside
// s, and then in the working folder.
func (s *Script) Include(run *syntax.RunScript) (*Script, error) {
	if s.depth == maxNesting {
		return nil, syntax.Errorf(run, "RUN SCRIPT is nested more than %d deep; does a script run itself?", maxNesting)
	}
	path := run.Path
	if beside := filepath.Join(filepath.Dir(s.Path), path); !filepath.IsAbs(path) {
		if _, err := os.Stat(beside); err == nil {
			path = beside
		}
	}
	included, err := ReadFile(path)
	if err != nil {
		return nil, syntax.Errorf(run, "%v", err)
	}
	included.depth = s.depth + 1
	return included, nil
}

// Error is the failure of one of a script's statements.
type Error struct {
	script *Script
	pos    syntax.Pos
	// message is the text of cause without a position.
	message string
	cause   error
}

// Locate returns err as an *Error, or nil for nil. Its position is that of a *syntax.Error in err,
// and otherwise the start of the statement. An *Error is returned unchanged.
func (s *Script) Locate(statement syntax.Piece, err error) error {
	if _, located := errors.AsType[*Error](err); located || err == nil {
		return err
	}
	e := &Error{script: s, pos: statement.Pos, message: err.Error(), cause: err}
	if mistake, ok := errors.AsType[*syntax.Error](err); ok && mistake.Line > 0 {
		e.pos, e.message = mistake.Pos, mistake.Message
	}
	return e
}

// Unwrap returns the error that was passed to Locate.
func (e *Error) Unwrap() error { return e.cause }

// Error returns the position and the message, followed by the script's line and a caret.
func (e *Error) Error() string {
	where := fmt.Sprintf("line %d, column %d", e.pos.Line, e.pos.Column)
	if e.script.Path != "" {
		where = fmt.Sprintf("%s:%d:%d", e.script.Path, e.pos.Line, e.pos.Column)
	}
	first, details, hasDetails := strings.Cut(e.message, "\n")
	text := where + ": " + first + e.excerpt()
	if hasDetails {
		text += "\n" + details
	}
	return text
}

func (e *Error) excerpt() string {
	lines := strings.Split(e.script.Text, "\n")
	if e.pos.Line < 1 || e.pos.Line > len(lines) || e.script.hasSecretsIn(e.pos.Line) {
		return ""
	}
	line := []rune(lines[e.pos.Line-1])
	column := min(max(e.pos.Column-1, 0), len(line))
	if cut := min(column-excerptRunes/2, len(line)-excerptRunes); cut > 0 {
		line, column = slices.Concat([]rune("…"), line[cut:]), column-cut+1
	}
	if len(line) > excerptRunes+1 {
		line = append(line[:excerptRunes], '…')
	}
	for i, r := range line { // an escape in their place would move the text away from the caret
		if unicode.IsControl(r) || unicode.Is(unicode.Bidi_Control, r) {
			line[i] = ' '
		}
	}
	number := strconv.Itoa(e.pos.Line)
	return fmt.Sprintf("\n  %s | %s\n  %*s | %*s^", number, string(line), len(number), "", Width(string(line[:column])), "")
}

// hasSecretsIn reports whether a line has a part of a statement that may hold a secret.
func (s *Script) hasSecretsIn(line int) bool {
	return slices.ContainsFunc(syntax.Split(s.Text), func(p syntax.Piece) bool {
		return p.Line <= line && line <= p.Line+strings.Count(p.Text, "\n") && syntax.HasSecrets(p.Text)
	})
}

// Width returns the number of a terminal's cells that a line of printable text takes.
func Width(text string) (cells int) {
	for _, r := range text {
		switch kind := width.LookupRune(r).Kind(); {
		case unicode.In(r, unicode.Mn, unicode.Cf):
		case kind == width.EastAsianWide || kind == width.EastAsianFullwidth:
			cells += 2
		default:
			cells++
		}
	}
	return cells
}
