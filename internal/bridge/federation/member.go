package federation

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/bridge/link"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/client"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// key identifies a link. If any part of the key changes, the old link is removed; see
// succeed for its upstream queue.
type key struct {
	vhost string
	// exchange is 0 for a queue's link, and queue is nil for an exchange's link.
	exchange route.ID
	queue    *queues.Queue
	// name is the local name of the exchange or queue; remote is its name at the upstream.
	name, remote string
	upstream     string
	// place identifies the upstream server.
	place string
	// cluster is the local cluster name, used in upstream queue names and for loop
	// detection.
	cluster string
}

// terms are a link's settings. Changing them restarts the link but keeps its upstream
// backlog.
type terms struct {
	fields  string // the upstream's settings, as JSON
	policy  string // policy name
	authors authors
	refusal string // why the link must not run, or ""
}

// end is the part of a link that differs between exchanges and queues.
type end interface {
	// prepare declares upstream resources, starts consuming, and returns the local
	// publisher.
	prepare(context.Context, *link.Session) (link.Publisher, error)
	// reconcile propagates local changes to the upstream.
	reconcile(context.Context)
	// tidy deletes the resources that prepare declared at the upstream.
	tidy(context.Context)
}

// member is one link.
type member struct {
	*link.Runner
	opts     *Options
	ledger   *ledger
	log      *slog.Logger
	key      key
	terms    terms
	up       *upstream
	wrong    error         // why the link cannot run: a refusal, or settings that a newer version has written
	moved    atomic.Uint64 // number of messages moved
	end      end
	throttle link.Throttle
	// predecessors are the exchange's links that this one has replaced. They have ended before Run is called.
	predecessors []*member
	// superseded is set before the link is stopped, if a successor takes over its upstream queue.
	superseded atomic.Bool
	// inherited lists the former links whose upstream queues are still to be emptied and deleted.
	inherited []*exchangeEnd

	mu    sync.Mutex
	uri   string // address of the current or last upstream connection; initially the first configured URI
	local string // display name of the local connection
}

// Run fetches messages until the link is stopped.
func (m *member) Run() {
	m.inherit()
	if m.wrong != nil {
		m.log.Warn("the link does not run", "error", m.wrong)
		m.Report(link.Terminated, m.wrong.Error())
		return
	}
	m.Try(m.log, m.up.delay, m.once)
	if m.up.cleanup != never && !m.superseded.Load() {
		m.Leave(tidyTime, m.end.tidy)
	}
}

// errAgain ends a session that must be followed by another one at once.
var errAgain = errors.New("the link reconnects")

// once runs a session and returns why it ended.
func (m *member) once(ctx context.Context) error {
	err := m.session(ctx)
	for errors.Is(err, errAgain) && ctx.Err() == nil {
		err = m.session(ctx)
	}
	return err
}

func (m *member) session(ctx context.Context) error {
	ctx, done := context.WithCancel(ctx)
	defer done()
	s, err := m.open(ctx)
	if err != nil {
		return err
	}
	defer s.Abort()
	m.mu.Lock()
	m.uri, m.local = s.Source.URI.String(), s.Dest.Name()
	m.mu.Unlock()
	s.Ack, s.Limit, s.Moved, s.Blocked = m.up.ack, link.Unlimited, &m.moved, m.ReportBlocked
	if s.Publish, err = m.end.prepare(ctx, s); err != nil {
		return err
	}
	m.Report(link.Running, "")
	m.log.Info("the link runs", "from", s.Source.URI.String())
	if m.throttles() {
		m.throttle.HasRoom, s.Throttle = m.subscribersHaveRoom, &m.throttle
		if m.fullSubscriber(ctx) != "" { // the link may have been waiting before a restart or at another node
			m.throttle.Start()
		}
	}
	_, _, err = s.Run(ctx)
	if closed, ok := errors.AsType[*client.ClosedError](err); ok && closed.Channel {
		m.throttle.Start()
	}
	return err
}

// open connects to the upstream and to this server.
func (m *member) open(ctx context.Context) (*link.Session, error) {
	here, err := client.ParseURI("amqp://", m.key.vhost)
	if err != nil {
		return nil, fmt.Errorf("connecting to this server: %w", err)
	}
	return m.opts.Dialer.Open(ctx, m.connection(), m.up.uris, []*client.URI{here})
}

// connection returns the connection name that the link reports to both servers.
func (m *member) connection() string {
	return fmt.Sprintf("Federation link (upstream: %s, policy: %s)", m.key.upstream, m.terms.policy)
}

// id identifies the link in the management API.
func (k key) id() string {
	h := fnv.New32a()
	fmt.Fprintf(h, "%q", []any{k.vhost, k.queue != nil, k.name, k.remote, k.upstream})
	return fmt.Sprintf("%08x", h.Sum32())
}

// publisher returns a Publisher that uses the given callback to set each message's exchange,
// routing key and properties. If the callback returns false, an unroutable empty message is
// published instead, because every delivery needs exactly one publish.
func (m *member) publisher(s *link.Session, to func(*wire.BasicPublish, *wire.BasicDeliver, *field.Properties) bool) link.Publisher {
	frameMax := s.Dest.FrameMax()
	return func(b []byte, d *wire.BasicDeliver, c client.Content) ([]byte, error) {
		var p field.Properties
		if err := p.Parse(c.Properties); err != nil {
			return nil, fmt.Errorf("reading the properties of a message: %w", err)
		}
		var publish wire.BasicPublish
		if !to(&publish, d, &p) {
			publish, c.Body = wire.BasicPublish{}, nil // unroutable: no queue has an empty name
		}
		if !m.up.trust {
			p.Flags &^= field.HasUserID
		}
		b = publish.Append(b, client.Channel)
		b = wire.AppendContentHeader(b, client.Channel, uint64(len(c.Body)), &p)
		return wire.AppendBody(b, client.Channel, c.Body, frameMax), nil
	}
}
