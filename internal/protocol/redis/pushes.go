package redis

import (
	"sync"

	"github.com/polylog-mq/polylog/internal/broker/pubsub"
	"github.com/polylog-mq/polylog/internal/lib/budget"
	"github.com/polylog-mq/polylog/internal/protocol/listen"
	"github.com/polylog-mq/polylog/internal/protocol/redis/resp"
	"github.com/polylog-mq/polylog/internal/record"
)

// pushes is a subscriber's output buffer: the messages of channels that are not written yet. It
// implements pubsub.Sink.
//
// Two goroutines write to a subscriber's socket, each only while it holds p.output. The session
// holds it while it runs commands, except during the wait of a blocking command, and moves the
// buffer into its replies before each command. At other times the pusher writes the buffer. A
// message is thus never inside a reply, and precedes the reply of any command sent after it was
// delivered.
type pushes struct {
	conn       *conn
	subscriber *pubsub.Subscriber
	wake       chan struct{} // signalled when the buffer is no longer empty
	// counts is the session's copy of the subscriber's counts. Only the session uses it.
	counts pubsub.Counts

	output sync.Mutex
	ended  bool // the last reply was written; guarded by p.output

	mu sync.Mutex
	// The buffer is p.full, oldest first, and then p.open.B.
	full  [][]byte
	open  resp.Writer
	spare []byte
	// client has an account of its own, because the session may wait for memory while it has the
	// output. reserved covers the buffer and the bytes that are being written.
	client   *budget.Client
	reserved budget.Reservation
}

// startPushes implements peer.
func (c *conn) startPushes() *pushes {
	s := c.session
	p := &pushes{conn: c, wake: make(chan struct{}, 1), open: resp.Writer{Three: s.Three}}
	p.client = s.server.opts.Budget.Open(s.about.address, nil, p.disconnect)
	p.reserved = p.client.Answers.NewReservation()
	p.subscriber = s.server.opts.Broker.PubSub.NewSubscriber(s.tenant, s.principal, p)
	p.output.Lock()
	go p.run(s.server.opts.Broker.Metadata.WatchAccess())
	return p
}

// Deliver implements pubsub.Sink. An empty buffer takes a message of any size.
func (p *pushes) Deliver(m *pubsub.Message, kind pubsub.Kind, name string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	held, size := p.reserved.Size(), len(m.Channel)+len(m.Payload)
	all := p.conn.session.server.opts.Budget
	limit := min(maxUnsentPushes, all.Limit()/unsentPushesDivisor)
	if held > 0 && int64(held+size) > limit || held > laggingPushes && all.AnswersOverdrawn() || !p.reserved.Overdraw(held+size) {
		return p.client.Answers.Closed() // a client that has gone was not too slow
	}
	if held == 0 {
		p.client.Answers.BeginTransfer()
	}
	w := &p.open
	if len(w.B) == 0 {
		signal(p.wake)
	} else if len(w.B)+size > gathered {
		p.full, w.B, p.spare = append(p.full, w.B), p.spare, nil
	}
	mark := len(w.B)
	if kind == pubsub.Pattern {
		w.Push(4)
		w.String(pushNames[kind].message)
		w.String(name)
	} else {
		w.Push(3)
		w.String(pushNames[kind].message)
	}
	w.String(m.Channel)
	w.Bulk(m.Payload)
	p.reserved.Resize(held + len(w.B) - mark)
	return true
}

// Drop implements pubsub.Sink.
func (p *pushes) Drop(why pubsub.Reason, node record.NodeID) {
	go func() { // logging, and closing a TLS connection, can block
		s := p.conn.session
		attributes := []any{"client", s.about.address, "reason", why.String()}
		if node != 0 {
			attributes = append(attributes, "node", uint64(node))
		}
		s.server.log.Info("disconnecting a subscriber", attributes...)
		p.disconnect()
	}()
}

func (p *pushes) disconnect() {
	listen.Reset(p.conn.nc)
	p.conn.Abort()
}

// next removes the oldest part of the buffer, which is whole messages, or returns nil. The caller
// holds p.output, and passes the part to p.done.
func (p *pushes) next() (b []byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case len(p.full) > 0:
		b, p.full[0], p.full = p.full[0], nil, p.full[1:]
	case len(p.open.B) > 0:
		b, p.open.B, p.spare = p.open.B, p.spare, nil
	}
	return b
}

// done releases a part that p.next has returned.
func (p *pushes) done(b []byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.reserved.Resize(p.reserved.Size() - len(b))
	if p.reserved.Size() == 0 {
		p.client.Answers.EndTransfer(len(b))
	} else {
		p.client.Answers.Moved(len(b))
	}
	if cap(b) <= p.conn.kept(2*gathered) {
		p.spare = b[:0]
	}
}

// run is the pusher. It also ends the subscriptions that a change of rights has revoked.
func (p *pushes) run(rightsChanged <-chan struct{}) {
	defer p.client.Close()
	s := p.conn.session
	for {
		select {
		case <-s.aborted:
			return
		case <-rightsChanged:
			rightsChanged = s.server.opts.Broker.Metadata.WatchAccess()
			p.subscriber.Recheck()
		case <-p.wake:
			if err := p.writeNext(); err != nil {
				p.conn.note(err)
				p.conn.Abort()
			}
		}
	}
}

// writeNext writes one part of the buffer, so that the session gets its turn during a long burst.
func (p *pushes) writeNext() error {
	p.output.Lock()
	defer p.output.Unlock()
	if p.ended {
		return nil
	}
	b := p.next()
	if b == nil {
		return nil
	}
	defer p.done(b)
	signal(p.wake) // there may be more
	return p.conn.writeAll(b)
}

// describe returns the subscriptions, and the bytes that wait to be written. p may be nil. Any
// goroutine may call it.
func (p *pushes) describe() (counts pubsub.Counts, unsent int) {
	if p == nil {
		return counts, 0
	}
	counts = p.subscriber.Counts()
	p.mu.Lock()
	defer p.mu.Unlock()
	return counts, p.reserved.Size()
}

// takeOutput waits until the pusher has written its part, and keeps it from writing more.
func (s *session) takeOutput() {
	if s.pushes != nil {
		s.pushes.output.Lock()
	}
}

// releaseOutput undoes takeOutput. All replies have been written, or the connection is ending.
func (s *session) releaseOutput() {
	if s.pushes == nil {
		return
	}
	if !s.expectsPushes() {
		s.takePushes() // discards them
	}
	s.pushes.ended = s.over
	s.pushes.output.Unlock()
}

// expectsPushes reports whether the client can tell a message from a reply.
func (s *session) expectsPushes() bool { return s.Three || s.pushes.counts.Total() > 0 }

// takePushes moves the buffered messages to the end of the replies, except within the reply of
// EXEC. It discards those that were left when a RESP2 client's transaction ended its subscriptions.
func (s *session) takePushes() {
	p := s.pushes
	if p == nil || s.multi.running {
		return
	}
	p.mu.Lock()
	parts := len(p.full) + min(len(p.open.B), 1) // not those that arrive meanwhile, or the loop might never end
	p.mu.Unlock()
	for range parts {
		b := p.next()
		if s.expectsPushes() {
			s.B = append(s.B, b...)
		}
		p.done(b)
	}
}

// updateSubscriber applies a change of the session's user or protocol version to its subscriptions.
func (s *session) updateSubscriber() {
	p := s.pushes
	if p == nil {
		return
	}
	p.mu.Lock()
	p.open.Three = s.Three
	p.mu.Unlock()
	if s.quiet == loud { // otherwise they would be discarded with the reply
		s.takePushes() // those in the previous version precede the reply
	}
	p.subscriber.SetPrincipal(s.principal)
}
