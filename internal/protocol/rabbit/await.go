package rabbit

import (
	"cmp"
	"fmt"

	"github.com/polylog-mq/polylog/internal/broker/shard"
)

// This file serves protocols that answer each request in order, and only when it has taken effect.

// AwaitConfirms is AwaitPending, after which the channel's confirms precede any further output.
// Publishes from the first with an unknown outcome on stay unconfirmed.
func (ch *Channel) AwaitConfirms() {
	ch.AwaitPending()
	if _, unconfirmed := ch.confirms.state(); unconfirmed > 0 {
		ch.out.append(ch.confirms.appendTo)
	}
	if !ch.out.congested() {
		return
	}
	// A client that asks without reading must stay within the memory budget.
	if memory, err := ch.awaitOutput(outboxHigh); err == nil { // else the connection has ended
		memory.Release()
	}
}

// AwaitSettled returns nil once the settlements of the current burst are durable.
func (s *Client) AwaitSettled() error {
	results := make([][settleOutcomes]error, len(s.dirty))
	for i, ch := range s.dirty {
		ch.flushSettles(&results[i])
	}
	s.AwaitPending()
	for i := range results {
		if err := cmp.Or(results[i][:]...); err != nil {
			return fmt.Errorf("the messages may be delivered again: %w", err)
		}
	}
	return nil
}

// Unsettled reports whether a delivery awaits Settle.
func (ch *Channel) Unsettled(tag uint64) bool {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	return ch.unacked.has(tag)
}

// DropUnused undoes the creation of a queue for a request that has then failed, even if the client has
// gone. It keeps a queue that has a consumer, and reports no failure.
func (s *Client) DropUnused(name string) {
	if all, err := s.queues(name); err == nil {
		s.await(func(done func()) {
			s.Broker().DeleteQueue(shard.NoClient, all[0], true, false, func(int64, error) { done() })
		})
	}
}
