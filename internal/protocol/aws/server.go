package aws

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"sync"

	"github.com/polylog-mq/polylog/internal/lib/budget"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/protocol/listen"
	"github.com/polylog-mq/polylog/internal/security/audit"
)

// Options configures a server.
type Options struct {
	Services []Service
	// Budget bounds the memory of requests and responses. If it is nil, the server creates its
	// own budget.
	Budget *budget.Budget
	// OnRequest, if not nil, is called at the start of each request.
	OnRequest func()
	// Keys, if not nil, knows the access keys.
	Keys Keys
	// LocalHosts are further host names under which a client counts as local; see listen.Caller.
	LocalHosts []string
	// RequireLogin treats clients on loopback like those of other machines; see listen.AsRemote.
	RequireLogin bool
	// Definitions, if not nil, brings the node up to date with its cluster.
	Definitions Definitions
	// Clock is used to check the dates of signatures.
	Clock clock.Clock
	// Audit records refusals and changes, and delays failed logins; nil does neither.
	Audit *audit.Log
	// Shedding, if not nil, sheds and refuses the clients while the node is unfit to serve.
	Shedding *listen.Port
	// Strict refuses the requests that Call.Tolerate otherwise logs.
	Strict bool
	// Logger; default slog.Default().
	Logger *slog.Logger
}

// Server answers the clients of the services. All methods may be called from any
// goroutine.
type Server struct {
	opts      Options
	log       *slog.Logger
	services  []*Service
	buffers   buffers
	http      *http.Server
	halt      context.CancelFunc // cancels the requests' contexts, so that waiting operations respond
	open      sync.Map           // net.Conn to ConnectionInfo
	tolerated sync.Map           // the texts that Call.Tolerate has logged
}

// New returns a server that does not listen yet. Besides the given services it offers STS
// GetCallerIdentity.
func New(opts Options) *Server {
	if opts.Logger == nil {
		opts.Logger = slog.Default()
	}
	if opts.Clock == nil {
		opts.Clock = clock.System()
	}
	if opts.Budget == nil {
		opts.Budget = budget.New(budget.DefaultLimit, opts.Logger)
	}
	s := &Server{opts: opts, log: opts.Logger.With("protocol", protocolName)}
	for i := range opts.Services {
		s.services = append(s.services, &opts.Services[i])
	}
	s.services = append(s.services, tokenService())
	protocols := new(http.Protocols)
	protocols.SetHTTP1(true)
	protocols.SetHTTP2(true)
	protocols.SetUnencryptedHTTP2(true)
	ctx, halt := context.WithCancel(context.Background())
	s.halt = halt
	admit := listen.Clients().Watch(s.log)
	s.http = &http.Server{
		Handler: listen.Recover(s, s.log), Protocols: protocols, HTTP2: &http.HTTP2Config{MaxConcurrentStreams: streams},
		ReadHeaderTimeout: headerTime, IdleTimeout: idleTime, MaxHeaderBytes: headerBytes,
		BaseContext: func(net.Listener) context.Context { return ctx },
		ConnContext: listen.WithConn,
		ConnState: func(nc net.Conn, state http.ConnState) {
			admit(nc, state)
			s.track(nc, state)
		},
	}
	if opts.Shedding != nil {
		opts.Shedding.ShedHTTP(s.http)
	}
	listen.LogErrors(s.http, s.log)
	return s
}

// Serve accepts connections from l until it is closed or Shutdown is called, and
// returns nil then.
func (s *Server) Serve(l net.Listener) error {
	err := s.http.Serve(l)
	if errors.Is(err, http.ErrServerClosed) || errors.Is(err, net.ErrClosed) {
		return nil
	}
	return err
}

// Shutdown makes waiting operations respond, lets requests in flight finish until ctx is done,
// and closes the connections. The caller must close the listeners first.
func (s *Server) Shutdown(ctx context.Context) {
	s.halt()
	if s.http.Shutdown(ctx) != nil {
		_ = s.http.Close()
	}
}
