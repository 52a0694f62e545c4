package command

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/display"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

// progressLogInterval is the time between two lines of progress if stderr is not a terminal.
const progressLogInterval = 10 * time.Second

// ProgressPrinter shows the progress of one request on stderr.
type ProgressPrinter struct {
	Line   *StatusLine
	Stderr io.Writer
	Verb   string
	// Held is the word for work that has a problem, "waiting" if it is "".
	Held string
	// problem is whether the last report had one, and printed how long after the start the last whole
	// line was printed.
	problem bool
	printed time.Duration
}

// Show rewrites the line on a terminal. It prints a whole line when a problem appears, and without a
// terminal also at intervals.
func (x *ProgressPrinter) Show(p *apitypes.Progress, elapsed time.Duration) {
	text := fmt.Sprintf("%s (%s)%s", x.Verb, elapsed.Round(time.Second), progressText(p, cmp.Or(x.Held, "waiting")))
	if p.Problem != "" && !x.problem || x.Line.Terminal == nil && elapsed-x.printed >= progressLogInterval {
		x.Line.Clear()
		x.printed = elapsed
		fmt.Fprintln(x.Stderr, strings.TrimSuffix(text+": "+p.Problem, ": "))
	}
	x.problem = p.Problem != ""
	x.Line.Show("%s", text)
}

// AskWithProgress sends a long request, and shows its progress after the given verb.
// As with other changes, --timeout limits the whole request only if the flag was given.
func AskWithProgress[R any](ctx context.Context, a *Invocation, c *APIClient, method, path string, body any, verb string) (*R, error) {
	if c.TimeoutFlag.Changed {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, c.Limit)
		defer cancel()
	}
	defer c.Progress.Clear()
	var last apitypes.ProgressLine[R]
	began, printer := time.Now(), ProgressPrinter{Line: &c.Progress, Stderr: a.Err, Verb: verb}
	err := c.Follow(ctx, method, WithQuery(path, "progress", "true"), body, func(line json.RawMessage) error {
		last = apitypes.ProgressLine[R]{}
		if err := json.Unmarshal(line, &last); err != nil {
			return fmt.Errorf("%s does not respond like a Polylog server: %w", c.Base, err)
		}
		if last.Progress != nil {
			printer.Show(last.Progress, time.Since(began))
		}
		return nil
	})
	switch {
	case last.Result != nil:
		return last.Result, nil
	case last.Error != "":
		return nil, HintedError{Err: errors.New(last.Error), Code: ExitRefused}
	case errors.Is(err, context.DeadlineExceeded) && last.Progress != nil && last.Progress.Problem != "":
		return nil, HintedError{
			fmt.Errorf("not finished after %s: %s", c.Limit, last.Progress.Problem),
			"'polylog health' shows whether the problem lasts",
			ExitRefused,
		}
	case err != nil:
		return nil, err
	}
	return nil, fmt.Errorf("the response of %s ended without a result", c.Base)
}

// progressText is the part of a progress line that follows the verb and the time. It stays short,
// because a line that wraps cannot be rewritten in place.
func progressText(p *apitypes.Progress, held string) (text string) {
	switch {
	case p.TotalBytes > 0:
		text = fmt.Sprintf(": %s of %s", display.Size(p.Bytes), display.Size(p.TotalBytes))
	case p.Bytes > 0:
		text = ": " + display.Size(p.Bytes)
	}
	if p.Problem != "" {
		text += ", " + held
	}
	return text
}

// WatchInterval is how often 'health --watch' polls.
const WatchInterval = time.Second

// StatusLine is a status line that is rewritten in place. Without a writer it shows nothing.
type StatusLine struct {
	Terminal io.Writer
	shown    bool
}

// NewStatusLine returns a progress line on stderr, if that is a terminal.
func (a *Invocation) NewStatusLine() StatusLine {
	if IsTerminal(a.Err) {
		return StatusLine{Terminal: Unescaped(a.Err)}
	}
	return StatusLine{}
}

// Show replaces the text of the line.
func (p *StatusLine) Show(format string, args ...any) {
	if p.Terminal != nil {
		fmt.Fprint(p.Terminal, "\r"+display.Escape(fmt.Sprintf(format, args...), "")+"\x1b[K")
		p.shown = true
	}
}

// Clear erases the line, before something else is written.
func (p *StatusLine) Clear() {
	if p.shown {
		fmt.Fprint(p.Terminal, "\r\x1b[K")
		p.shown = false
	}
}
