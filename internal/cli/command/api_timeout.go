package command

import (
	"context"
	"time"
)

// RequestContext returns a request's context and its cancel function. Read-only requests are
// limited by --timeout, and so are modifying requests if the flag was given. Otherwise the
// client waits for a modifying request as long as the server is alive, since the server would
// complete it anyway: deleting a vhost with thousands of queues takes a while. Progress is
// shown on a terminal.
func (c *APIClient) RequestContext(ctx context.Context, question bool) (context.Context, context.CancelFunc) {
	if question || c.TimeoutFlag.Changed {
		return context.WithTimeout(ctx, c.Limit)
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
func (c *APIClient) watch(ctx context.Context, cancel context.CancelCauseFunc) {
	began, again := time.Now(), time.NewTicker(c.Limit)
	defer again.Stop()
	for {
		select {
		case <-ctx.Done():
			c.Progress.Clear()
			return
		case <-again.C:
		}
		if !c.alive(ctx) {
			cancel(context.DeadlineExceeded)
			continue
		}
		c.Progress.Show("the server is still working (%s so far)", time.Since(began).Round(time.Second))
	}
}

// alive reports whether the server answers at all.
func (c *APIClient) alive(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, c.Limit)
	defer cancel()
	answer, err := c.Send(ctx, "GET", "/livez", nil)
	if err != nil {
		return false
	}
	_ = answer.Body.Close() // only the response's arrival matters
	return true
}
