package items

import (
	"fmt"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/item"
)

// EndHold ends a hold of RunWithHold. done runs on any goroutine, and must not block. Errors: those of
// shard.Proposer; the hold may then expire, which restores its members.
func (x *Items) EndHold(client shard.Client, c *item.EndHold, done func(error)) {
	x.node.Proposer(x.home(c.Key, true)).Propose(client, shard.KindItem, c.AppendTo(nil), func(_ any, err error) { done(err) })
}

// applyEndHold is Apply for an item.EndHold.
func (c *component) applyEndHold(now record.LogTime, payload []byte) error {
	cmd, err := item.DecodeEndHold(payload)
	if err != nil {
		return fmt.Errorf("%w: %w", shard.ErrBody, err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.state.ApplyEndHold(now, cmd)
	return nil
}
