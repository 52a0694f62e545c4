package rabbit

import (
	"context"

	"github.com/polylog-mq/polylog/internal/state/access"
)

// When a user loses the permission to read a queue, the channels on which the user consumes
// that queue are failed with refusal.AccessRefused, which requeues their unacknowledged deliveries.
// CloseOnRevocation does this promptly. The permission is also checked for each batch of
// deliveries, because a batch may arrive before CloseOnRevocation has run.

// CloseOnRevocation authorizes all consumers again whenever rights change. It returns when ctx
// is done.
func (s *Server) CloseOnRevocation(ctx context.Context) {
	for {
		changed := s.opts.Broker.Metadata.WatchAccess()
		for _, c := range s.open() {
			if c.client.consumed.Load() {
				c.client.Post(c.client.authorizeConsumers)
			}
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// authorizeConsumers rechecks the read permission of all the connection's consumers. It runs on
// the reader.
func (s *Client) authorizeConsumers() {
	for ch := range s.channels {
		ch.mu.Lock()
		for _, c := range ch.consumers {
			c.revokedLocked()
		}
		ch.mu.Unlock()
	}
}

// revokedLocked reports whether the consumer has lost the permission to read its queue, and if
// so asks the reader to close the channel. While permissions are unchanged it costs one atomic
// load. Any goroutine may call it.
func (c *Subscription) revokedLocked() bool {
	ch := c.ch
	rights := ch.server.opts.Broker.Metadata.AccessSnapshot()
	if c.revoked || rights == c.allowedBy {
		return c.revoked
	}
	err := ch.allows(access.Consume, access.Topic, c.queue.Name())
	if c.allowedBy, c.revoked = rights, err != nil; c.revoked {
		ch.Post(func() { ch.closeRevoked(rights, err) })
	}
	return c.revoked
}

// closeRevoked closes the channel, or the whole connection of a user who was deleted.
func (ch *Channel) closeRevoked(rights *access.Snapshot, err error) {
	if !rights.IsCurrent(ch.principal) {
		ch.ForceClose(userDeleted(ch.principal.Name))
		return
	}
	ch.fail(Consuming, err)
}

// userDeleted is the reason that the connections of a deleted user are closed with.
func userDeleted(name string) string { return "user '" + name + "' was deleted" }
