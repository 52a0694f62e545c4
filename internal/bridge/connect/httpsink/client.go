package httpsink

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/lib/egress"
)

// outcome is what an answer means for a request's records; see the package comment.
type outcome uint8

const (
	delivered outcome = iota
	failed
	outage
	refused
	// forbidden means that the server must not call the endpoint's address.
	forbidden
)

// answer is the result of a request.
type answer struct {
	outcome outcome
	// cause is nil if the records were delivered. It has neither the URL's path nor the response's
	// body, which may hold secrets.
	cause error
	// after is the least pause that the endpoint has asked for.
	after time.Duration
	// status is 0 without a response. body is the start of the response's, if the client keeps it, and cut says
	// that there is more.
	status int
	body   []byte
	cut    bool
}

// client holds the connections that a node's tasks of one connector share.
type client struct {
	scheduler clock.Scheduler
	transport http.RoundTripper
	// free has an element for each further request that may be in flight. A request's time limit starts
	// when it has taken one.
	free chan struct{}
	// keepsBodies sets answer.body.
	keepsBodies bool
	unanswered  unanswered
}

// Close implements io.Closer.
func (c *client) Close() error {
	if t, ok := c.transport.(*http.Transport); ok {
		t.CloseIdleConnections()
	}
	return nil
}

// start returns the shared client, once the endpoint accepts connections.
func (c *connector) start(ctx context.Context, task plugin.Task) (*client, error) {
	if err := c.probe(ctx); errors.Is(err, egress.ErrRefused) {
		return nil, err
	} else if err != nil {
		return nil, plugin.Temporary(err)
	}
	shared, err := task.Share(func() (io.Closer, error) { return c.newClient(), nil })
	if err != nil {
		return nil, err
	}
	task.Report(nil)
	own, _ := shared.(*client)
	return own, nil
}

func (c *connector) newClient() *client {
	own := &client{scheduler: c.scheduler, transport: c.fake, free: make(chan struct{}, c.connections), keepsBodies: c.confluent.reports()}
	for range c.connections {
		own.free <- struct{}{}
	}
	if c.fake == nil {
		t := egress.Transport(c.dial)
		t.TLSClientConfig, t.MaxIdleConnsPerHost, t.DisableCompression = c.tls.Clone(), c.connections, true
		t.MaxResponseHeaderBytes, own.transport = maxResponseBytes, t
	}
	return own
}

// do sends the request that build returns. The transport follows no redirect.
func (c *client) do(ctx context.Context, timeout time.Duration, build func(context.Context) *http.Request) answer {
	select {
	case <-c.free: // cheaper than Wait
	default:
		if !c.scheduler.Wait(ctx, c.free) {
			return answer{outcome: outage, cause: ctx.Err()}
		}
	}
	defer func() { c.free <- struct{}{} }()
	limited, cancel := c.scheduler.WithTimeout(ctx, timeout)
	defer cancel()
	var connected atomic.Bool
	request := build(httptrace.WithClientTrace(limited, &httptrace.ClientTrace{
		GotConn: func(httptrace.GotConnInfo) { connected.Store(true) },
	}))
	response, err := c.transport.RoundTrip(request)
	if err != nil {
		return failure(request.URL.Host, err, connected.Load() && ctx.Err() == nil, timeout)
	}
	defer response.Body.Close()
	a := answer{outcome: outcomeOf(response.StatusCode), status: response.StatusCode}
	if c.keepsBodies {
		a.body, err = io.ReadAll(io.LimitReader(response.Body, maxResponseBytes+1))
		a.cut = err != nil || len(a.body) > maxResponseBytes
	} else {
		_, _ = io.CopyN(io.Discard, response.Body, maxResponseBytes) // the status has decided
	}
	if a.outcome != delivered {
		a.cause = fmt.Errorf("%s answered %d %s", request.URL.Host, response.StatusCode, http.StatusText(response.StatusCode))
		a.after = retryAfter(response.Header.Get("Retry-After"), c.scheduler.Now())
	}
	return a
}

// failure returns the answer for a request without a response. attempted means that the endpoint may
// have received it.
func failure(host string, err error, attempted bool, timeout time.Duration) answer {
	a := answer{outcome: outage, cause: fmt.Errorf("sending to %s: %w", host, err)}
	if errors.Is(err, egress.ErrRefused) {
		a.outcome = forbidden
	} else if attempted {
		a.outcome = failed
	}
	if errors.Is(err, context.DeadlineExceeded) {
		a.cause = fmt.Errorf("%s did not answer within %s", host, timeout)
	}
	return a
}

func outcomeOf(status int) outcome {
	switch {
	case status >= 200 && status < 300:
		return delivered
	case status >= 500, status == http.StatusRequestTimeout:
		return failed
	case status < 400, status == http.StatusUnauthorized, status == http.StatusForbidden,
		status == http.StatusNotFound, status == http.StatusTooManyRequests,
		status == http.StatusTooEarly:
		return outage
	}
	return refused
}

// retryAfter reads a Retry-After header, which has seconds or a date.
func retryAfter(header string, now time.Time) (after time.Duration) {
	if seconds, err := strconv.ParseUint(header, 10, 32); err == nil {
		after = time.Duration(seconds) * time.Second
	} else if date, err := http.ParseTime(header); err == nil {
		after = date.Sub(now)
	}
	return min(max(after, 0), maxRetryAfter)
}

// backoff is the state of something that is retried.
type backoff struct {
	pause time.Duration
	// until is the end of the pause, in the task's monotonic time. cause is nil if nothing has failed.
	until time.Duration
	cause error
}

func (b *backoff) fail(a answer, now time.Duration) {
	b.pause = min(max(2*b.pause, minRetryPause), maxRetryPause)
	b.until, b.cause = now+max(b.pause, a.after), a.cause
}
