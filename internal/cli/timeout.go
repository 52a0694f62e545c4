package cli

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/display"
)

// requestContext returns a request's context and its cancel function. Read-only requests are
// limited by --timeout, and so are modifying requests if the flag was given. Otherwise the
// client waits for a modifying request as long as the server is alive, since the server would
// complete it anyway: deleting a vhost with thousands of queues takes a while. Progress is
// shown on a terminal.
func (c *adminClient) requestContext(ctx context.Context, question bool) (context.Context, context.CancelFunc) {
	if question || c.timeout.Changed {
		return context.WithTimeout(ctx, c.limit)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		c.watch(ctx, cancel)
	}()
	return ctx, func() {
		cancel(nil)
		<-ended
	}
}

// watch cancels a request when its server stops answering probes.
func (c *adminClient) watch(ctx context.Context, cancel context.CancelCauseFunc) {
	began, again := time.Now(), time.NewTicker(c.limit)
	defer again.Stop()
	for {
		select {
		case <-ctx.Done():
			c.progress.clear()
			return
		case <-again.C:
		}
		if !c.alive(ctx) {
			cancel(context.DeadlineExceeded)
			continue
		}
		c.progress.show("the server is still working (%s so far)", time.Since(began).Round(time.Second))
	}
}

// alive reports whether the server answers at all.
func (c *adminClient) alive(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, c.limit)
	defer cancel()
	answer, err := c.send(ctx, "GET", "/livez", nil)
	if err != nil {
		return false
	}
	_ = answer.Body.Close() // only the response's arrival matters
	return true
}

// progress is a status line that is rewritten in place. Without a writer it shows nothing.
type progress struct {
	w     io.Writer
	shown bool
}

// newProgress returns a progress line on stderr, if that is a terminal.
func (a *App) newProgress() progress {
	if terminal(a.Err) {
		return progress{w: unescaped(a.Err)}
	}
	return progress{}
}

func (p *progress) show(format string, args ...any) {
	if p.w != nil {
		fmt.Fprint(p.w, "\r"+display.Escape(fmt.Sprintf(format, args...), "")+"\x1b[K")
		p.shown = true
	}
}

// clear erases the line, before something else is written.
func (p *progress) clear() {
	if p.shown {
		fmt.Fprint(p.w, "\r\x1b[K")
		p.shown = false
	}
}
