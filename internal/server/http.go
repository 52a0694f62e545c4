package server

import (
	"context"
	"errors"
	"net"
	"net/http"

	"github.com/polylog-mq/polylog/internal/protocol/listen"
	"github.com/polylog-mq/polylog/internal/server/config"
	"github.com/polylog-mq/polylog/internal/web"
)

const protocolHTTP = "http"

func httpProtocol() *protocol {
	return &protocol{
		name: protocolHTTP, title: "HTTP", hint: "the console, in a browser; /livez /readyz /metrics",
		endpoint: func(c *config.Config) config.Endpoint { return c.HTTP.Endpoint },
		alpn:     []string{"h2", "http/1.1"},
	}
}

// serveHTTP mounts package web. HTTP starts before the data folder is opened and stops after the
// other protocols, so that probes are answered throughout.
func (s *Server) serveHTTP() {
	if len(s.of(protocolHTTP)) == 0 {
		return
	}
	s.http = s.newHTTPServer(web.WithManual(s.opts.Manual, s.Version(), web.New(s)))
	s.shedder.EndKeepAlives(s.http)
	s.accept(protocolHTTP, func(l listener) error { return s.http.Serve(l) })
}

// newHTTPServer returns a server for h with the limits on connections, time and memory.
func (s *Server) newHTTPServer(h http.Handler) *http.Server {
	versions := new(http.Protocols)
	versions.SetHTTP1(true)
	versions.SetHTTP2(true)
	versions.SetUnencryptedHTTP2(true)
	server := &http.Server{
		Handler: listen.Recover(paced(budgeted(s.noted(h), s.Budget()), httpBodyTime), s.log), ConnContext: listen.WithConn,
		Protocols:         versions,
		HTTP2:             &http.HTTP2Config{WriteByteTimeout: httpWriteTime},
		ReadHeaderTimeout: httpHeaderTime, IdleTimeout: httpIdleTime, MaxHeaderBytes: httpHeaderBytes,
		ConnState: newConnLimiter(min(s.opts.Config.HTTP.MaxConnections, int(listen.MaxHTTP())), s.log).note,
	}
	listen.LogErrors(server, s.log)
	return server
}

// noted reports each request to the broker, once there is one.
func (s *Server) noted(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if b := s.Broker(); b != nil {
			b.NoteRequest()
		}
		h.ServeHTTP(w, r)
	})
}

// httpService adapts an HTTP server to the service interface.
type httpService struct{ *http.Server }

// newHTTPService returns the service of a protocol that has an HTTP port of its own.
func (s *Server) newHTTPService(protocol string, h http.Handler) httpService {
	server := s.newHTTPServer(h)
	s.shedder.Port(protocol).ShedHTTP(server)
	return httpService{server}
}

// Serve implements service. A node closes its listeners before it calls Shutdown, which net/http
// reports as an error.
func (h httpService) Serve(l net.Listener) error {
	if err := h.Server.Serve(l); !errors.Is(err, net.ErrClosed) {
		return err
	}
	return nil
}

// Shutdown implements service.
func (h httpService) Shutdown(ctx context.Context) {
	if h.Server.Shutdown(ctx) != nil {
		_ = h.Close() // its error is that of closing the listeners again
	}
}
