package amqp

import (
	"cmp"
	"context"
	"log/slog"

	"github.com/polylog-mq/polylog/internal/lib/mismatch"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/client"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
)

// Options configures a server.
type Options struct {
	// Logger; default slog.Default().
	Logger *slog.Logger
	// LoginFrom selects the certificate field that names the user; default rabbit.FromNothing.
	LoginFrom rabbit.LoginFrom
	// Product and Version are reported to clients. Several clients adapt their behaviour to
	// these values, so the defaults name the RabbitMQ release that the server imitates.
	Product, Version string
	// Software is the server's real name and version.
	Software string
	// AMQP10, if not nil, takes over the connections that start with a header of AMQP 1.0.
	AMQP10 func(*rabbit.Client) rabbit.Protocol
}

// DefaultProduct and DefaultVersion are reported to clients unless Options override them.
const (
	DefaultProduct = "RabbitMQ"
	DefaultVersion = "3.13.7"
)

// protocolName is the name of this protocol in logs.
const protocolName = "amqp"

// Server answers the clients of the AMQP ports. All methods may be called from any goroutine.
type Server struct {
	*rabbit.Server
	*rabbit.Listener
	opts   Options
	table  *methodTable
	screen *mismatch.Screen
}

// New returns a server that does not listen yet.
func New(shared *rabbit.Server, opts Options) *Server {
	opts.Product, opts.Version = cmp.Or(opts.Product, DefaultProduct), cmp.Or(opts.Version, DefaultVersion)
	log := cmp.Or(opts.Logger, slog.Default()).With("protocol", protocolName)
	s := &Server{Server: shared, opts: opts, table: newTable(methods), screen: mismatch.NewScreen(mismatch.AMQP, log)}
	s.Listener = shared.NewListener(log, opts.LoginFrom, s.newSession)
	return s
}

// Connect returns an in-process client of this server, which may log in with client.Inside. ctx
// bounds only the login.
func (s *Server) Connect(ctx context.Context, l *client.Login) (*client.Conn, error) {
	return client.Open(ctx, s.Pipe("", false), l)
}

// ConnectFor is Connect on behalf of a client at an IP address, so that access rules for that
// address apply. The caller reserves the memory for the messages, so the connection never waits
// for the memory budget.
func (s *Server) ConnectFor(ctx context.Context, host string, l *client.Login) (*client.Conn, error) {
	return client.Open(ctx, s.Pipe(host, true), l)
}
