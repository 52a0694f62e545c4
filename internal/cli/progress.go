package cli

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

// progressPrinter shows the progress of one request on stderr.
type progressPrinter struct {
	line   *progress
	stderr io.Writer
	verb   string
	// held is the word for work that has a problem, "waiting" if it is "".
	held string
	// problem is whether the last report had one, and printed how long after the start the last whole
	// line was printed.
	problem bool
	printed time.Duration
}

// show rewrites the line on a terminal. It prints a whole line when a problem appears, and without a
// terminal also at intervals.
func (x *progressPrinter) show(p *apitypes.Progress, elapsed time.Duration) {
	text := fmt.Sprintf("%s (%s)%s", x.verb, elapsed.Round(time.Second), progressText(p, cmp.Or(x.held, "waiting")))
	if p.Problem != "" && !x.problem || x.line.w == nil && elapsed-x.printed >= progressLogInterval {
		x.line.clear()
		x.printed = elapsed
		fmt.Fprintln(x.stderr, strings.TrimSuffix(text+": "+p.Problem, ": "))
	}
	x.problem = p.Problem != ""
	x.line.show("%s", text)
}

// askWithProgress sends a long request, and shows its progress after the given verb.
// As with other changes, --timeout limits the whole request only if the flag was given.
func askWithProgress[R any](ctx context.Context, a *App, c *adminClient, method, path string, body any, verb string) (*R, error) {
	if c.timeout.Changed {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, c.limit)
		defer cancel()
	}
	defer c.progress.clear()
	var last apitypes.ProgressLine[R]
	began, printer := time.Now(), progressPrinter{line: &c.progress, stderr: a.Err, verb: verb}
	err := c.follow(ctx, method, with(path, "progress", "true"), body, func(line json.RawMessage) error {
		last = apitypes.ProgressLine[R]{}
		if err := json.Unmarshal(line, &last); err != nil {
			return fmt.Errorf("%s does not respond like a Polylog server: %w", c.base, err)
		}
		if last.Progress != nil {
			printer.show(last.Progress, time.Since(began))
		}
		return nil
	})
	switch {
	case last.Result != nil:
		return last.Result, nil
	case last.Error != "":
		return nil, hinted{err: errors.New(last.Error), code: exitRefused}
	case errors.Is(err, context.DeadlineExceeded) && last.Progress != nil && last.Progress.Problem != "":
		return nil, hinted{fmt.Errorf("not finished after %s: %s", c.limit, last.Progress.Problem), "'polylog health' shows whether the problem lasts", exitRefused}
	case err != nil:
		return nil, err
	}
	return nil, fmt.Errorf("the response of %s ended without a result", c.base)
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
