package kafka

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/lib/budget"
	"github.com/polylog-mq/polylog/internal/protocol/kafka/wire"
)

// call is one request in progress. The request and all bytes that it aliases stay valid until
// the response is written.
type call struct {
	*session
	pipe   *pipeline
	number uint64 // sequence number within the pipeline
	api    *api
	header wire.Header
	body   []byte // aliases c.frame
	frame  *wire.Frame
	// frameMemory is reserved for frame.
	frameMemory budget.Reservation
	// request is the decoded body, nil for handlers that read the bytes themselves.
	request kmsg.Request
	// targets are the definitions that the call changes, for the audit log.
	targets []string

	// One of these is set by the time the call is ready.
	response kmsg.Response
	write    step
	failure  error
	// last, if set, is the error with which the connection ends once the response is written.
	last error
	// busy is the processing time spent on the call, measured only if quotas exist.
	busy time.Duration
	// prompt means that the response is cheap to write and never blocks. It is set before the
	// call becomes ready.
	prompt bool
	// unconfirmed is set if the node failed to catch up with the cluster's metadata, so its
	// definitions may be stale.
	unconfirmed bool

	// release, if set, runs after the answer was written or given up.
	release func()
}

// step encodes a call's response directly into the output buffer, on the writer's goroutine. It
// returns false if the response must wait; the step is then run again when the call next
// becomes ready.
type step func(c *call, out *wire.Output) (done bool)

// The function on adapts fn, which takes a decoded request, to a handler. The request's byte
// slices alias the frame; its strings do not.
func on[T any, R interface {
	*T
	kmsg.Request
}](fn func(*call, R)) func(*call) {
	return func(c *call) {
		req := R(new(T))
		req.SetVersion(c.header.Version)
		if err := wire.Check(c.header.Key, c.header.Version, c.body); err != nil {
			c.fail(err)
			return
		}
		if err := req.ReadFrom(c.body); err != nil {
			c.fail(fmt.Errorf("%w: %w", wire.ErrMalformed, err))
			return
		}
		dropRepeats(req)
		c.request = req
		fn(c, req)
	}
}

// reply answers the call. It may be called only once, from any goroutine, and takes ownership
// of the response.
func (c *call) reply(r kmsg.Response) {
	r.SetVersion(c.header.Version)
	c.response = r
	c.auditChanges() // audit now: the response is never written if the client has disconnected
	c.pipe.ready(c)
}

// The method then schedules fn to write the response on the writer's goroutine, after all
// earlier calls are answered. It may be called only once, from any goroutine.
func (c *call) then(fn step) {
	c.write = fn
	c.pipe.ready(c)
}

// fail closes the connection once all earlier calls are answered. The Kafka protocol has no
// error response for a request that cannot be parsed.
func (c *call) fail(err error) {
	c.failure = err
	c.pipe.ready(c)
}

// advance runs the next step of the call at the head of the pipeline, on the writer's
// goroutine. It reports whether the response has been appended to the output buffer, or returns
// an error that ends the connection.
func (c *call) advance(out *wire.Output) (done bool, err error) {
	defer c.time()()
	switch {
	case c.failure != nil:
		return true, c.failure
	case c.write != nil:
		done = c.write(c, out)
		return done, c.failure
	case c.response != nil:
		c.throttle()
		m := c.beginResponse(out)
		out.B = c.response.AppendTo(out.B)
		out.End(m)
		return true, c.last
	default: // all earlier calls are answered: run the handler
		c.begin()
		return false, nil
	}
}

// beginResponse starts a response frame with its header; out.End ends it.
func (c *call) beginResponse(out *wire.Output) wire.Mark {
	m := out.Begin()
	out.B = wire.AppendResponseHeader(out.B, c.header)
	return m
}

// newCall returns a call from the pool.
func (s *Server) newCall() *call {
	if c, ok := s.calls.Get().(*call); ok {
		return c
	}
	return new(call)
}

// free releases the call's resources. If c.release is set, as it is for frequent operations,
// free also returns the call to the pool, so the handler must not use it afterwards.
func (c *call) free() {
	c.frame.Free()
	c.frameMemory.Release()
	if c.release == nil {
		return
	}
	c.release()
	pool := &c.server.calls
	*c = call{}
	pool.Put(c)
}
