package link

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/bridge/secret"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/client"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
)

// Server opens in-process AMQP connections to the local server.
type Server interface {
	Connect(context.Context, *client.Login) (*client.Conn, error)
}

// Dialer connects to AMQP servers.
type Dialer struct {
	// Server is the local server, used for URIs without a host.
	Server Server
	// FS is used to read the files named in URIs.
	FS vfs.FS
	// Network connects to the hosts of URIs.
	Network client.Network
	// Secrets resolves the passwords that are references, for each connection anew.
	Secrets secret.Resolver
}

// End is one side of a session.
type End struct {
	*client.Conn
	URI *client.URI
}

// Dial tries the URIs in random order and returns the first connection made.
func (d *Dialer) Dial(ctx context.Context, uris []*client.URI, name string) (End, error) {
	var failed error
	for _, i := range rand.Perm(len(uris)) {
		u := uris[i]
		c, err := d.logIn(ctx, u, name)
		if err == nil {
			c.Within(u.Timeout)
			return End{c, u}, nil
		}
		failed = errors.Join(failed, err)
	}
	return End{}, failed
}

// logIn connects to one URI. A resolved password stays in a copy of the URI.
func (d *Dialer) logIn(ctx context.Context, u *client.URI, name string) (c *client.Conn, err error) {
	if !u.PasswordIsReference {
		return d.connect(ctx, u, name)
	}
	resolved := *u
	if resolved.Password, err = d.Secrets.Password(u.Password); err != nil {
		return nil, fmt.Errorf("the password for %s: %w", u, err)
	}
	if c, err = d.connect(ctx, &resolved, name); err != nil { // the other server's refusal may quote the password
		return nil, errors.New(secret.Redact(err.Error(), u.Password, resolved.Password))
	}
	return c, nil
}

func (d *Dialer) connect(ctx context.Context, u *client.URI, name string) (*client.Conn, error) {
	if !u.Local() {
		return client.Dial(ctx, d.Network, d.FS, u, name)
	}
	login := u.Login(name)
	if u.Password == "" {
		login.Mechanisms = []string{client.Inside}
	}
	return d.Server.Connect(ctx, login)
}

// EnsureQueue declares a queue if it is missing and m is not passive; an existing queue
// may have any arguments. It returns the queue's message count.
func (e End) EnsureQueue(m wire.QueueDeclare) (waiting uint32, err error) {
	look, ok := m, wire.QueueDeclareOk{}
	look.Passive = true
	err = e.Call(&look, &ok)
	if m.Passive || !NotFound(err) {
		return ok.MessageCount, err
	}
	if err = e.Reopen(); err != nil {
		return 0, err
	}
	err = e.Call(&m, &ok)
	return ok.MessageCount, err
}

// NotFound reports whether a server has closed the channel because there is no such
// queue or exchange.
func NotFound(err error) bool {
	closed, is := errors.AsType[*client.ClosedError](err)
	return is && closed.Code == 404
}

// Close performs the close handshake, bounded by the timeout that Conn.Within has set.
func (e End) Close() {
	defer e.Abort()
	e.Finish()
	for {
		if _, _, err := e.Next(); err != nil {
			return
		}
	}
}

// AckMode says when a message is acknowledged at the source.
type AckMode string

// The modes. Only OnConfirm never loses a message.
const (
	OnConfirm AckMode = "on-confirm"
	OnPublish AckMode = "on-publish"
	NoAck     AckMode = "no-ack"
)

// Publisher appends the publish for a delivery to b. It must append exactly one publish, to
// keep delivery tags and publish sequence numbers equal.
type Publisher func(b []byte, d *wire.BasicDeliver, m client.Content) ([]byte, error)

// Session is one connected period of a link. Set its fields before calling Run.
type Session struct {
	Source, Dest End
	Ack          AckMode
	Publish      Publisher
	// Limit is the number of messages to move. Moved counts the moved messages across sessions.
	Limit uint64
	Moved *atomic.Uint64
	// Blocked is called when the destination blocks or unblocks the connection.
	Blocked func(bool)
	// Throttle may be nil.
	Throttle *Throttle

	*progress
	prepared func() bool
}

var errCancelled = errors.New("the source has cancelled the consumer: the queue was deleted or is moving")

// ErrReturned ends a session when the destination returns a mandatory message.
var ErrReturned = errors.New("the destination's queue is gone")

// Open connects to both ends. Until Run is called, cancelling ctx aborts the session.
// The caller must eventually call Abort.
func (d *Dialer) Open(ctx context.Context, name string, source, dest []*client.URI) (s *Session, err error) {
	s = &Session{}
	if s.Source, err = d.Dial(ctx, source, name); err != nil {
		return nil, fmt.Errorf("source: %w", err)
	}
	if s.Dest, err = d.Dial(ctx, dest, name); err != nil {
		s.Source.Abort()
		return nil, fmt.Errorf("destination: %w", err)
	}
	s.prepared = context.AfterFunc(ctx, s.Abort)
	return s, nil
}

// Prefetch limits the source to n unacknowledged deliveries; 0 means unlimited.
func (s *Session) Prefetch(n uint16) error {
	if s.Ack == NoAck {
		return nil
	}
	if err := s.Source.Call(&wire.BasicQos{PrefetchCount: n}, &wire.BasicQosOk{}); err != nil {
		return fmt.Errorf("setting the prefetch count: %w", err)
	}
	return nil
}

// Abort ends both connections now.
func (s *Session) Abort() {
	s.Source.Abort()
	s.Dest.Abort()
}

// Run moves messages until the limit is reached, ctx is done, or an error occurs. It
// reports whether the limit was reached, and how many messages were moved.
func (s *Session) Run(ctx context.Context) (complete bool, moved uint64, err error) {
	if s.Ack == OnConfirm {
		if err := s.Dest.Call(&wire.ConfirmSelect{}, &wire.ConfirmSelectOk{}); err != nil {
			return false, 0, fmt.Errorf("asking the destination for confirms: %w", err)
		}
	}
	if !s.prepared() {
		return false, 0, ctx.Err()
	}
	s.Source.Within(0)
	s.Dest.Within(0)
	s.progress = newProgress(s.Limit, s.Moved)
	err = s.run(ctx)
	complete, moved = s.complete()
	return complete, moved, err
}

func (s *Session) run(ctx context.Context) error {
	defer context.AfterFunc(ctx, func() {
		if s.stop() {
			s.finish()
		}
		time.AfterFunc(stopTime, s.Abort)
	})()
	var both sync.WaitGroup
	ended := make(chan error, 2)
	both.Go(func() { ended <- s.forward(ctx) })
	both.Go(func() { ended <- s.settleAll() })
	err := <-ended
	if !errors.Is(err, client.ErrFinished) {
		s.fail()
		s.Abort()
	}
	both.Wait() // the second error is only a consequence of the first
	return err
}

// finish closes both connections gracefully, so that sent acknowledgements are processed.
func (s *Session) finish() {
	s.Source.Finish()
	s.Dest.Finish()
	time.AfterFunc(finishTime, s.Abort)
}

// forward publishes the source's deliveries to the destination.
func (s *Session) forward(ctx context.Context) error {
	var out []byte // holds n publishes; the last is for delivery d
	var n uint64
	var d wire.BasicDeliver
	flush := func() {
		if n > 0 {
			out = s.Dest.Write(out)
			s.published(d.DeliveryTag, n)
			n = 0
		}
	}
next:
	for {
		if len(out) >= batchBytes || !s.Source.Buffered() {
			flush()
		}
		id, args, err := s.Source.Next()
		switch {
		case err != nil:
			return fmt.Errorf("consuming: %w", err)
		case id == wire.IDBasicCancel:
			return errCancelled
		case id != wire.IDBasicDeliver:
			continue
		}
		m, err := s.Source.Content()
		if err != nil {
			return fmt.Errorf("consuming: %w", err)
		}
		s.holdBack(ctx, flush)
		for !s.take() {
			flush()
			if !s.wait() {
				continue next // the source will requeue the message
			}
		}
		if err := d.Parse(args); err != nil {
			return fmt.Errorf("reading a delivery: %w", err)
		}
		if out, err = s.Publish(out, &d, m); err != nil {
			return err
		}
		n++
	}
}

// published settles messages in the modes that do not wait for confirms.
func (s *Session) published(last, n uint64) {
	if s.Ack == OnConfirm {
		return
	}
	if s.Ack == OnPublish {
		s.Source.Send(client.Channel, &wire.BasicAck{DeliveryTag: last, Multiple: true})
	}
	if s.settle(n, 0) {
		s.finish()
	}
}

// settleAll relays the destination's confirms to the source as acknowledgements.
func (s *Session) settleAll() error {
	var out []byte // encoded acks and nacks that are not yet written to the source
	var moved, refused uint64
	var answered tally
	for {
		if len(out) > 0 && !s.Dest.Buffered() {
			out = s.Source.Write(out)
			if s.settle(moved, refused) {
				s.finish()
			}
			moved, refused = 0, 0
		}
		id, args, err := s.Dest.Next()
		if err != nil {
			return fmt.Errorf("publishing: %w", err)
		}
		switch id {
		case wire.IDBasicAck:
			var m wire.BasicAck
			err = m.Parse(args)
			if err == nil {
				moved += answered.answer(m.DeliveryTag, m.Multiple)
				out = m.Append(out, client.Channel)
			}
		case wire.IDBasicNack:
			var m wire.BasicNack
			err = wire.Parse(&m, args)
			if err == nil {
				refused += answered.answer(m.DeliveryTag, m.Multiple)
				m.Requeue = true
				out = m.Append(out, client.Channel)
			}
		case wire.IDBasicReturn:
			err = ErrReturned
		case wire.IDConnectionBlocked, wire.IDConnectionUnblocked:
			s.Blocked(id == wire.IDConnectionBlocked)
		default: // other methods need no handling
		}
		if err != nil {
			return fmt.Errorf("publishing: %w", err)
		}
	}
}
