package transport

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/record"
)

// link is an outbound connection to a node, dialled on demand and again when it breaks.
type link struct {
	p     *Peers
	to    record.NodeID
	queue *queue
	// hurry ends the wait before the next dial. It is signaled when the other node connects to
	// this one.
	hurry chan struct{}
	// graceEnds is the time until which failures are not logged as warnings, since the node may
	// still be starting. The first connection clears it.
	graceEnds time.Time
}

// run maintains the connection until ctx is done.
func (l *link) run(ctx context.Context) {
	wait := firstRedial
	for ctx.Err() == nil {
		if !l.wanted(ctx) {
			return
		}
		l.queue.open(0)
		conn, session, err := l.dial(ctx)
		if err == nil {
			wait, l.graceEnds = firstRedial, time.Time{}
			l.queue.open(session)
			l.p.linked(l, session)
			err = l.carry(ctx, conn)
			_ = conn.raw.Close() // closing TLS would block on close_notify
		}
		l.queue.close()
		l.p.broken(l, err)
		select {
		case <-time.After(wait):
		case <-l.hurry:
		case <-ctx.Done():
		}
		wait = min(2*wait, lastRedial)
	}
}

// wanted waits until there is a message to send. For the traffic class "work" it returns at
// once, because the Worker sends only while a connection exists.
func (l *link) wanted(ctx context.Context) bool {
	if l.queue.class == work {
		return true
	}
	l.queue.missed()
	select {
	case <-l.queue.wake:
		return true
	case <-ctx.Done():
		return false
	}
}

func pause(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// dial connects and says hello.
func (l *link) dial(ctx context.Context) (*gathered, uint64, error) {
	self, address := atomicptr.Load(&l.p.self), l.p.address(l.to)
	if self == nil || address == "" {
		return nil, 0, errNoAddress
	}
	conn, err := l.connect(ctx, address, self.client(l.p.expect(l.to)))
	if err != nil {
		return nil, 0, err
	}
	session := l.p.sessions.Add(1)
	h := hello{
		cluster: self.Cluster, from: self.Node, to: l.to, class: l.queue.class, level: l.p.o.Level,
		count: self.Count, nonce: self.Nonce, session: session, address: self.Address, recovered: self.Recovered,
	}
	if err := greet(conn, &h); err != nil {
		other, _ := vouched(self.Authority, conn.ConnectionState().PeerCertificates)
		if errors.Is(err, ErrRetired) && other.recovery != self.recovery {
			err = fmt.Errorf("%w: node %d at %s belongs to a cluster that was recovered without this node; to keep this node's data instead, stop that cluster", err, l.to, address)
		}
		return nil, 0, errors.Join(err, conn.Close())
	}
	return conn, session, nil
}

var errNoAddress = errors.New("its address is not known")

// greet sends the hello and reads the result. That may take as long as the peer needs to ping
// another process with this node's id.
func greet(conn net.Conn, h *hello) error {
	if err := conn.SetDeadline(time.Now().Add(handshakeTime)); err != nil {
		return fmt.Errorf("greeting a node: %w", err)
	}
	if err := writeBlock(conn, h.appendTo(nil)); err != nil {
		return err
	}
	answer, err := readBlock(conn, 1)
	if err != nil {
		return err
	}
	if len(answer) != 1 || helloResult(answer[0]) >= helloResults {
		return reasons[notNow]
	}
	if why := reasons[answer[0]]; why != nil {
		return why
	}
	return conn.SetDeadline(time.Time{})
}

// carry writes queued messages in batches until the connection breaks or ctx is done.
func (l *link) carry(ctx context.Context, conn *gathered) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	pings := make(chan struct{}, 1)
	go func() { stop(listen(conn, pings)) }()
	beat := time.NewTimer(l.untilBeat(time.Now()))
	defer beat.Stop()
	var out output
	for ctx.Err() == nil {
		l.queue.fill(&out)
		select {
		case <-beat.C:
			beat.Reset(l.untilBeat(time.Now()))
			out.small = append(out.small, frameBeat)
		default:
		}
		if l.queue.missed() {
			if l.queue.class == work {
				return errOverrun
			}
			l.p.dropped(l)
		}
		if out.size() > 0 {
			if err := conn.send(&out); err != nil {
				return err
			}
			continue
		}
		select {
		case <-l.queue.wake:
		case <-pings:
			out.small = append(out.small, framePong)
		case <-beat.C:
			beat.Reset(l.untilBeat(time.Now()))
			// Release a large buffer only at a heartbeat, not whenever the queue is empty: a busy
			// link would reallocate it for every entry.
			if cap(out.small) > plainBuffer {
				out = output{}
			}
			out.small = append(out.small, frameBeat)
		case <-ctx.Done():
		}
	}
	return context.Cause(ctx)
}

// untilBeat returns the time from now to the link's next heartbeat. All links of a node count
// their intervals from the same moment, so that the process wakes once for all of them.
func (l *link) untilBeat(now time.Time) time.Duration {
	every := beatEvery
	if l.queue.class == work {
		every = workBeatEvery
	}
	return every - now.Sub(l.p.began)%every
}

// errOverrun closes a work connection that has dropped a message, because senders resend their
// messages only after a new connection is reported.
var errOverrun = errors.New("the send queue is full")

// listen reads the peer's pings, and returns when the peer closes or falls silent.
// Without it, a frozen or partitioned node would count as connected for as long as the
// kernel buffers writes.
func listen(conn net.Conn, pings chan<- struct{}) error {
	var b [1]byte
	for {
		if _, err := (watched{conn}).Read(b[:]); err != nil {
			return fmt.Errorf("the connection has ended: %w", err)
		}
		if b[0] == frameBeat {
			continue
		}
		select {
		case pings <- struct{}{}:
		default:
		}
	}
}

// watched is a connection whose reads fail after silenceTime.
type watched struct{ net.Conn }

// Read implements io.Reader.
func (w watched) Read(b []byte) (int, error) {
	if err := w.SetReadDeadline(time.Now().Add(silenceTime)); err != nil {
		return 0, err
	}
	return w.Conn.Read(b)
}

// gathered is a TLS connection that passes all records of one write to the kernel at
// once.
type gathered struct {
	*tls.Conn
	raw *gatherer
}

type gatherer struct {
	net.Conn
	mu sync.Mutex
	// records is from recordBuffers. It is set from gather until the socket has taken its bytes.
	records *[]byte
}

// recordBuffers is shared by all links, so that an idle link holds no buffer and a busy one finds a
// large one.
var recordBuffers = sync.Pool{New: func() any { return new([]byte) }}

// Write implements net.Conn. TLS calls it for each record.
func (g *gatherer) Write(b []byte) (int, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.records == nil {
		return g.Conn.Write(b)
	}
	*g.records = append(*g.records, b...)
	return len(b), nil
}

func (g *gatherer) gather() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.records = recordBuffers.Get().(*[]byte)
}

// flush writes the buffered TLS records to the socket.
func (g *gatherer) flush() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	_, err := g.Conn.Write(*g.records)
	*g.records = (*g.records)[:0]
	recordBuffers.Put(g.records)
	g.records = nil
	return err
}

// send writes and resets the output, and fails if that takes longer than progressTime. Only one goroutine may call
// it.
func (g *gathered) send(out *output) error {
	err := g.raw.SetWriteDeadline(time.Now().Add(progressTime))
	if err == nil {
		g.raw.gather()
		err = out.writeTo(g.Conn)
		out.reset()
		err = errors.Join(err, g.raw.flush())
	}
	if err != nil {
		return fmt.Errorf("writing to a node: %w", err)
	}
	return nil
}

// dial connects with TLS.
func dial(ctx context.Context, address string, config *tls.Config) (*gathered, error) {
	var d net.Dialer
	raw, err := d.DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, fmt.Errorf("connecting: %w", err)
	}
	g := &gatherer{Conn: bypassScheduler(raw)}
	conn := tls.Client(g, config)
	if err := conn.HandshakeContext(ctx); err != nil {
		return nil, fmt.Errorf("connecting to %s: %w", address, errors.Join(err, raw.Close()))
	}
	return &gathered{conn, g}, nil
}
