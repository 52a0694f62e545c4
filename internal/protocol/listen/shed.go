package listen

import (
	"context"
	"errors"
	"net"
	"net/http"
	"sync"
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/lib/clock"
)

// Shedder is the signal that a node is unfit to serve. From Shed until Resume, the connections of
// all its Ports are closed and new ones are refused. All methods may be called from any goroutine.
type Shedder struct {
	period atomic.Pointer[period]

	mu      sync.Mutex // guards servers, and orders Shed and Resume
	servers []*http.Server

	ports sync.Map // protocol name to *Port
}

// period is a time during which a node serves. A connection belongs to the period in which it was
// accepted, and ends with it.
type period struct {
	ctx context.Context //nolint:containedctx // it is the signal; its cause is a *ShedError
	end context.CancelCauseFunc
	// keepAlivesOff is closed after ctx has ended, once HTTP responses close their connections.
	keepAlivesOff chan struct{}
}

func newPeriod() *period {
	ctx, end := context.WithCancelCause(context.Background())
	return &period{ctx: ctx, end: end, keepAlivesOff: make(chan struct{})}
}

func (p *period) cause() error { return context.Cause(p.ctx) }

// ShedError tells a client why it was shed. Reason is a sentence such as "this node has a hung disk".
type ShedError struct{ Reason string }

func (e *ShedError) Error() string { return e.Reason + "; connect to another node" }

// Unwrap returns context.Canceled, because the error is the cause with which requests are canceled.
func (*ShedError) Unwrap() error { return context.Canceled }

// ShedCause returns the *ShedError that has canceled an HTTP request's context, or nil.
func ShedCause(ctx context.Context) error {
	if ctx.Err() == nil {
		return nil
	}
	if shed, ok := errors.AsType[*ShedError](context.Cause(ctx)); ok {
		return shed
	}
	return nil
}

// NewShedder returns a Shedder that admits clients.
func NewShedder() *Shedder {
	s := new(Shedder)
	s.period.Store(newPeriod())
	return s
}

// Shed disconnects all clients within shedTime, and refuses new ones. It does not wait for the
// connections to end. Until Resume, further calls change nothing.
func (s *Shedder) Shed(reason string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.period.Load()
	if p.ctx.Err() != nil {
		return
	}
	p.end(&ShedError{Reason: reason})
	for _, server := range s.servers {
		server.SetKeepAlivesEnabled(false) // this also closes the idle connections of HTTP/1
	}
	close(p.keepAlivesOff)
}

// Resume admits clients again. The connections that were shed still end.
func (s *Shedder) Resume() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.period.Load().ctx.Err() == nil {
		return
	}
	for _, server := range s.servers {
		server.SetKeepAlivesEnabled(true)
	}
	s.period.Store(newPeriod())
}

// Port applies a Shedder to the listeners of one protocol, and counts its clients.
type Port struct {
	shedder       *Shedder
	shed, refused atomic.Int64
}

// Port returns the Port of the named protocol.
func (s *Shedder) Port(protocol string) *Port {
	p, _ := s.ports.LoadOrStore(protocol, &Port{shedder: s})
	return p.(*Port)
}

// Counts returns how many connections were shed, and how many were refused.
func (p *Port) Counts() (shed, refused int64) { return p.shed.Load(), p.refused.Load() }

// Listener returns l for a Gate, which then sheds and refuses the clients that come from it.
// Other servers see l unchanged.
func (p *Port) Listener(l net.Listener) net.Listener { return portListener{l, p} }

type portListener struct {
	net.Listener
	port *Port
}

// watch calls shed on a new goroutine when the node sheds its clients, unless stop is called
// first. If the node refuses clients now, watch returns the reason instead. A nil Port admits every client.
func (p *Port) watch(shed func(ended *period)) (stop func() bool, refusal error) {
	if p == nil {
		return stopNothing, nil
	}
	now := p.shedder.period.Load()
	if now.ctx.Err() != nil {
		p.refused.Add(1)
		return stopNothing, now.cause()
	}
	return context.AfterFunc(now.ctx, func() {
		p.shed.Add(1)
		shed(now)
	}), nil
}

func stopNothing() bool { return false }

// Sever closes the socket below nc with a TCP reset, and without a TLS alert. Clients retry after
// a reset, but franz-go takes an orderly end before its first response for a wrong configuration.
// The caller must still close nc.
func Sever(nc net.Conn) {
	if t, ok := tcpBelow(nc); ok {
		_ = t.SetLinger(0)
		_ = t.Close() // fails only if it is closed already
	}
}

// ShedAll ends the gate's current connections as a Shedder does, including those inside the process.
func (g *Gate[C]) ShedAll(why error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for nc := range g.conns {
		go g.shed(nc, why)
	}
}

// shed lets a connection say goodbye, and closes its socket after shedTime, whatever it waits for.
func (g *Gate[C]) shed(nc net.Conn, why error) {
	var entry admitted[C]
	g.mu.Lock()
	if current := g.conns[nc]; current != nil {
		entry = *current
	}
	g.mu.Unlock()
	if !entry.ready {
		Sever(nc)
		_ = nc.Close()
		return
	}
	clock.System().AfterFunc(shedTime, func() {
		Sever(nc)
		entry.conn.Abort()
	})
	entry.conn.Shed(why)
}
