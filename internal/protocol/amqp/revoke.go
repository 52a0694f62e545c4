package amqp

import (
	"context"

	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// A consumer whose user loses the right to read its queue has its channel closed with
// ACCESS_REFUSED, which requeues what the channel has not acknowledged. CloseOnRevocation does
// that promptly. Each batch of deliveries is checked too, since it may come first.

// CloseOnRevocation authorizes all consumers again whenever rights change. It returns when ctx
// is done.
func (s *Server) CloseOnRevocation(ctx context.Context) {
	for {
		changed := s.opts.Broker.Metadata.WatchAccess()
		for _, c := range s.gate.Open() {
			if c.session.consumed.Load() {
				c.session.post(c.session.authorizeConsumers)
			}
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// authorizeConsumers runs on the reader.
func (s *session) authorizeConsumers() {
	for _, ch := range s.channels {
		ch.mu.Lock()
		for _, c := range ch.consumers {
			c.revokedLocked()
		}
		ch.mu.Unlock()
	}
}

// revokedLocked reports whether the consumer has lost the right to read, and then has the reader
// close the channel. While rights are unchanged it costs one atomic load. Any goroutine.
func (c *consumer) revokedLocked() bool {
	ch := c.ch
	rights := ch.server.opts.Broker.Metadata.AccessSnapshot()
	if c.revoked || rights == c.allowedBy {
		return c.revoked
	}
	err := ch.allows(access.Consume, access.Topic, c.queue.Name())
	if c.allowedBy, c.revoked = rights, err != nil; c.revoked {
		ch.post(func() { ch.closeRevoked(rights, err) })
	}
	return c.revoked
}

// closeRevoked closes the channel, or the whole connection of a user who was deleted.
func (ch *channel) closeRevoked(rights *access.Snapshot, err error) {
	if !rights.IsCurrent(ch.principal) {
		ch.forceClose(userDeleted(ch.principal.Name))
		return
	}
	ch.failDeferred(ch, wire.IDBasicConsume, err, false)
}

// userDeleted is the reason that the connections of a deleted user are closed with.
func userDeleted(name string) string { return "user '" + name + "' was deleted" }
