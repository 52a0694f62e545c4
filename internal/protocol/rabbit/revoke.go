package rabbit

import (
	"context"

	"github.com/polylog-mq/polylog/internal/broker/guard"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// When a user loses the permission to read a queue, the channels on which the user consumes
// that queue are failed with refusal.AccessRefused, which requeues their unacknowledged deliveries.
// A subscription's guard notices that before the next delivery, and CloseOnRevocation makes it
// notice even if no message arrives.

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
			_ = c.guard.Check() // a refusal closes the channel
		}
		ch.mu.Unlock()
	}
}

// NewGuard returns a guard whose decisions last until this server's rights change.
func (s *Client) NewGuard(authorize func() error) *guard.Guard {
	return guard.New(s.server.opts.Broker.Metadata, authorize)
}

// authorize is the decision of the subscription's guard. The first refusal asks the reader to close
// the channel. Any goroutine may call it.
func (c *Subscription) authorize() error {
	err := c.ch.allows(access.Consume, access.Topic, c.queue.Name())
	if err != nil && !c.revoked.Swap(true) {
		c.ch.Post(func() { c.closeRevoked(err) })
	}
	return err
}

// closeRevoked closes the channel, or the whole connection of a user who was deleted.
func (c *Subscription) closeRevoked(err error) {
	ch := c.ch
	if c.noAck { // a closed channel would drop the deliveries that were settled before the revocation
		ch.cancelParts(c)
	}
	if !ch.server.opts.Broker.Metadata.AccessSnapshot().IsCurrent(ch.principal) {
		ch.ForceClose(userDeleted(ch.principal.Name))
		return
	}
	ch.fail(Consuming, err)
}

// userDeleted is the reason that the connections of a deleted user are closed with.
func userDeleted(name string) string { return "user '" + name + "' was deleted" }
