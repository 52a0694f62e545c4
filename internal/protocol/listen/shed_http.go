package listen

import (
	"context"
	"net"
	"net/http"
	"sync"

	"github.com/polylog-mq/polylog/internal/lib/clock"
)

// EndKeepAlives makes an HTTP server close its connections after each response while the node sheds
// its clients, so that their next requests pass the load balancer again.
func (s *Shedder) EndKeepAlives(server *http.Server) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.servers = append(s.servers, server)
	server.SetKeepAlivesEnabled(s.period.Load().ctx.Err() == nil)
}

// ShedHTTP applies the Shedder to an HTTP server that does not serve yet, and whose ConnContext and
// ConnState are set. The requests of a connection that is shed or refused are canceled, and have
// shedTime to answer. The handler must answer with a retriable error if ShedCause returns one.
func (p *Port) ShedHTTP(server *http.Server) {
	p.shedder.EndKeepAlives(server)
	var releases sync.Map // net.Conn to func()
	connContext, connState := server.ConnContext, server.ConnState
	server.ConnContext = func(ctx context.Context, nc net.Conn) context.Context {
		ctx, release := p.watchHTTP(connContext(ctx, nc), nc)
		releases.Store(nc, release)
		return ctx
	}
	server.ConnState = func(nc net.Conn, state http.ConnState) {
		connState(nc, state)
		if state != http.StateClosed && state != http.StateHijacked {
			return
		}
		if release, ok := releases.LoadAndDelete(nc); ok {
			release.(func())()
		}
	}
}

// ShedRequests is ShedHTTP for some of the requests of a server whose other requests are never shed.
// The server must use WithConn.
func (p *Port) ShedRequests(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		nc, _ := r.Context().Value(connKey{}).(net.Conn)
		ctx, release := p.watchHTTP(r.Context(), nc)
		defer release()
		h.ServeHTTP(w, r.WithContext(ctx))
	})
}

// watchHTTP returns a context that is canceled when the node sheds or refuses the client. Unless
// release is called within shedTime of that, the connection is closed.
func (p *Port) watchHTTP(parent context.Context, nc net.Conn) (_ context.Context, release func()) {
	ctx, cancel := context.WithCancelCause(parent)
	released := make(chan struct{})
	severLater := func() {
		clock.System().AfterFunc(shedTime, func() {
			select {
			case <-released:
			default:
				Sever(nc)
			}
		})
	}
	stop, refusal := p.watch(func(ended *period) {
		severLater()
		<-ended.keepAlivesOff // so that the response says "Connection: close"
		cancel(ended.cause())
	})
	if refusal != nil {
		severLater()
		cancel(refusal)
	}
	return ctx, func() {
		stop()
		close(released)
		cancel(nil)
	}
}
