package datacmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/term"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/cli/sqlscript"
	"github.com/polylog-mq/polylog/internal/ops/ksqltypes"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
)

const sqlHelp = `End a statement with a semicolon; it may span several lines.

  SHOW TOPICS;                              also STREAMS, TABLES, QUERIES, FUNCTIONS
  SELECT * FROM orders LIMIT 10;            the stored records of a topic, queue, stream or table
  SELECT * FROM orders EMIT CHANGES;        new records, until Ctrl-C
  SET 'auto.offset.reset' = 'earliest';     later queries start at the oldest record
  DESCRIBE orders EXTENDED;                 columns, queries and dropped rows
  RUN SCRIPT 'pipeline.sql';                the statements of a file

Tab completes a name, and the arrow keys recall statements. Ctrl-C ends the running statement or
discards the typed one. Ctrl-D, exit or quit leaves the shell.
`

// sqlShell is the interactive mode of polylog sql.
type sqlShell struct {
	*sqlSession
	keys    *keyboard
	editor  *term.Terminal
	history *sqlHistory
	// lines are the earlier lines of the statement that is being typed.
	lines []string
	// names is nil until a completion needs it, and after each statement.
	names *ksqltypes.Names
}

// shell reads statements from the terminal until the user leaves. The terminal stays in raw mode
// throughout, so Ctrl-C is a key and not the signal that ends the program.
func (s *sqlSession) shell(ctx context.Context) error {
	if err := s.ask(ctx, "names", syntax.Piece{}, new(ksqltypes.Names)); err != nil { // reports a wrong address or login at once
		return err
	}
	in, ok := s.app.In.(*os.File)
	if !ok {
		return errors.New("standard input is not a terminal")
	}
	fd := int(in.Fd())
	before, err := term.MakeRaw(fd)
	if err != nil {
		return fmt.Errorf("preparing the terminal: %w", err)
	}
	defer term.Restore(fd, before) //nolint:errcheck // fails only if the terminal is gone
	return s.converse(ctx, func() (width, height int, err error) { return term.GetSize(fd) })
}

// converse is the shell on a terminal that is in raw mode.
func (s *sqlSession) converse(ctx context.Context, size func() (width, height int, err error)) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	a, stdout, stderr := s.app, s.app.Out, s.app.Err
	sh := &sqlShell{sqlSession: s, keys: newKeyboard(ctx, a.In), history: a.loadSQLHistory()}
	sh.editor = term.NewTerminal(struct {
		io.Reader
		io.Writer
	}{sh.keys, command.Unescaped(stdout)}, "")
	sh.editor.History = sh.history
	sh.editor.AutoCompleteCallback = func(line string, pos int, key rune) (string, int, bool) { return sh.onKey(ctx, line, pos, key) }
	sh.editor.SetBracketedPasteMode(true) // so that a pasted tab completes nothing
	defer sh.editor.SetBracketedPasteMode(false)
	s.interactive, a.Out, a.Err = true, &command.EscapingWriter{Raw: sh.editor}, &command.EscapingWriter{Raw: sh.editor}
	defer func() { a.Out, a.Err = stdout, stderr }()

	fmt.Fprintf(a.Out, "Connected to %s. Type help for help, and Ctrl-D to leave.\n", s.client.Base)
	for {
		if width, height, err := size(); err == nil && width > 0 {
			_ = sh.editor.SetSize(width, height) // the next write fails too
		}
		sh.editor.SetPrompt("sql> ")
		if len(sh.lines) > 0 {
			sh.editor.SetPrompt("  -> ")
		}
		sh.history.recalled = false
		line, err := sh.editor.ReadLine()
		switch {
		case errors.Is(err, io.EOF):
			fmt.Fprintln(command.Unescaped(stdout), "\r")
			return nil
		case err != nil && !errors.Is(err, term.ErrPasteIndicator):
			return err
		case sh.keys.interrupted:
			sh.keys.interrupted, sh.lines = false, nil
		case sh.enter(ctx, sh.history.typed(line)):
			return nil
		}
	}
}

// enter takes a typed line, runs the statements if they are complete, and reports whether the user leaves.
func (sh *sqlShell) enter(ctx context.Context, line string) (leave bool) {
	if len(sh.lines) == 0 {
		switch strings.ToLower(strings.Trim(line, " \t;")) {
		case "exit", "quit", `\q`:
			return true
		case "help", "?", `\?`:
			fmt.Fprint(sh.app.Out, sqlHelp)
			return false
		}
	}
	sh.lines = append(sh.lines, strings.Split(line, "\n")...)
	text := strings.Join(sh.lines, "\n")
	if !syntax.Complete(text) {
		return false
	}
	if err := sh.history.remember(sh.lines); err != nil {
		sh.warn(fmt.Sprint("the history is not saved: ", err))
	}
	sh.lines, sh.names = nil, nil
	err := sh.keys.watch(ctx, func(ctx context.Context) error { return sh.run(ctx, &sqlscript.Script{Text: text}) })
	if errors.Is(err, context.Canceled) {
		sh.remark("Stopped.")
	} else if err != nil {
		message, hint, _ := command.Explain(err)
		sh.remark("error: " + message + command.TextIf("\n  "+hint, hint != ""))
	}
	return false
}

const (
	keyInterrupt = "\x03" // Ctrl-C
	keyLineEnd   = "\x05" // Ctrl-E
)

// keyboard passes typed bytes to the line editor, and takes Ctrl-C out of them.
type keyboard struct {
	// typed is closed at the end of the input, and with the context.
	typed chan string
	// ahead holds the bytes that the editor has not read yet.
	ahead string
	// interrupted is set when Ctrl-C has ended the editor's line.
	interrupted bool
}

func newKeyboard(ctx context.Context, in io.Reader) *keyboard {
	k := &keyboard{typed: make(chan string)}
	go func() {
		defer close(k.typed)
		for buffer, err := make([]byte, 4096), error(nil); err == nil; {
			var n int
			n, err = command.Interruptible(ctx, in).Read(buffer)
			select {
			case k.typed <- strings.ReplaceAll(string(buffer[:n]), "\r\n", "\r"):
			case <-ctx.Done():
				return
			}
		}
	}()
	return k
}

// Read returns one byte at a time, so that the editor holds nothing of the next line. It turns
// Ctrl-C, which the editor would take for the end of the input, into the end of the line.
func (k *keyboard) Read(p []byte) (int, error) {
	for k.ahead == "" {
		var open bool
		k.ahead, open = <-k.typed
		if !open {
			return 0, io.EOF
		}
	}
	if rest, ok := strings.CutPrefix(k.ahead, keyInterrupt); ok {
		k.ahead, k.interrupted = keyLineEnd+"^C\r"+rest, true
	}
	n := copy(p, k.ahead[:1])
	k.ahead = k.ahead[n:]
	return n, nil
}

// watch calls work with a context that Ctrl-C cancels. Ctrl-C also discards what was typed or
// pasted before it; other keys are kept for the editor.
func (k *keyboard) watch(ctx context.Context, work func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	done := make(chan error)
	go func() { done <- work(ctx) }()
	for typed := k.typed; ; {
		select {
		case err := <-done:
			return err
		case keys, open := <-typed:
			k.ahead += keys
			if i := strings.LastIndex(k.ahead, keyInterrupt); i >= 0 {
				// The editor must still see the end of a paste that was discarded.
				k.ahead = command.TextIf(pasteEnd, strings.Contains(k.ahead[:i], pasteEnd)) + k.ahead[i+1:]
				cancel()
			}
			if !open {
				typed = nil
			}
		}
	}
}

// pasteEnd is what a terminal sends after pasted text.
const pasteEnd = "\x1b[201~"
