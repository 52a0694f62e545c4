package ksql

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/ops/ksqltypes"
	"github.com/polylog-mq/polylog/internal/protocol/listen"
	"github.com/polylog-mq/polylog/internal/security/audit"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// times holds writeTime and watchInterval, which tests shorten.
type times struct{ write, watch time.Duration }

// write writes a part of the response. It fails if the client is gone or has stopped reading.
func (c *call) write(p []byte, flush bool) (err error) {
	control := http.NewResponseController(c.w)
	for first := true; err == nil && (first || len(p) > 0); first = false {
		_ = control.SetWriteDeadline(time.Now().Add(c.times.write)) // fails only on a closed connection
		n := min(len(p), writeStep)
		_, err = c.w.Write(p[:n])
		p = p[n:]
		if c.sent != nil {
			c.sent(n)
		}
	}
	if err == nil && flush {
		err = control.Flush()
		if err == nil {
			_ = control.SetWriteDeadline(time.Time{}) // HTTP/2 would reset even an idle stream at the deadline
		}
	}
	return err
}

// stream is a response that stays open.
type stream struct {
	c *call
	// ctx ends with the request, after a failed write, and when the login is no longer valid.
	ctx     context.Context //nolint:containedctx // a stream lives for one request
	cancel  context.CancelCauseFunc
	watcher sync.WaitGroup
	// checking serializes checkLogin, so that an invalid login is audited once.
	checking sync.Mutex
	// The login was last found valid at checkedAt, with the users and tokens of checked.
	checked   *access.Snapshot
	checkedAt time.Time

	mu sync.Mutex // guards the response and keepAlive
	// keepAlive is set while the format allows empty lines, which keep proxies from closing an idle response.
	keepAlive bool
}

// newStream starts to watch the client's login. The caller must call stream.close.
func (c *call) newStream() *stream {
	s := &stream{c: c}
	s.ctx, s.cancel = context.WithCancelCause(c.Context())
	s.watcher.Go(s.watch)
	return s
}

func (s *stream) close() {
	s.cancel(nil)
	s.watcher.Wait()
}

func (s *stream) watch() {
	ticker := time.NewTicker(s.c.times.watch)
	defer ticker.Stop()
	for {
		select {
		case <-s.ctx.Done():
			return
		case <-ticker.C:
		}
		if s.checkLogin() != nil {
			return
		}
		s.mu.Lock()
		if s.keepAlive {
			s.write([]byte("\n"))
		}
		s.mu.Unlock()
	}
}

// checkLogin ends the stream, and fails, if the client's login is no longer valid. It is called after
// a batch was read and before that is passed on, so no row that follows a revocation gets through.
func (s *stream) checkLogin() error {
	s.checking.Lock()
	defer s.checking.Unlock()
	if login, ok := errors.AsType[*ksqltypes.Error](context.Cause(s.ctx)); ok {
		return login
	}
	users := s.c.node.Broker().Metadata.AccessSnapshot()
	if users == s.checked && time.Since(s.checkedAt) < loginReuseTime {
		return nil
	}
	// The request's own audit entry belongs to the handler's goroutine.
	_, err := s.c.node.Identify(s.c.WithContext(audit.WithRequest(s.ctx, new(audit.Request))))
	if err != nil {
		err = failure(http.StatusUnauthorized, "the login is no longer valid: %v", err)
		s.cancel(err)
		return err
	}
	s.checked, s.checkedAt = users, time.Now()
	return nil
}

// start sends the status and the first bytes, which may be none.
func (s *stream) start(mediaType string, first []byte, keepAlive bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.c.w.Header().Set("Content-Type", mediaType)
	s.c.w.Header().Set("X-Accel-Buffering", "no") // for nginx
	s.keepAlive = keepAlive
	return s.write(first)
}

// send sends bytes at once, and reports whether the client has taken them.
func (s *stream) send(p []byte) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.write(p)
}

// end sends the last bytes.
func (s *stream) end(p []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.keepAlive = false
	_ = s.c.write(p, false) // fails only if the client is gone
}

func (s *stream) write(p []byte) bool {
	err := s.c.write(p, true)
	if err != nil {
		s.cancel(err)
	}
	return err == nil
}

// failure returns the body for the error that has ended the stream, or nil if err is nil. It
// audits a right that was withdrawn meanwhile, because the status 200 has been sent.
func (s *stream) failure(err error) *ksqltypes.Error {
	if err == nil {
		return nil
	}
	if login, ok := errors.AsType[*ksqltypes.Error](context.Cause(s.ctx)); ok {
		return login
	}
	if why := listen.ShedCause(s.ctx); why != nil {
		return failure(http.StatusServiceUnavailable, "%v", why)
	}
	body := errorOf(err)
	if body.Status() == http.StatusForbidden {
		entry := s.c.audit.Entry
		entry.Error = body.Message
		s.c.node.Audit().Denied(entry)
	}
	return body
}
