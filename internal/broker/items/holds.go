package items

import (
	"fmt"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/item"
)

// applyEndHold is Apply for an item.EndHold, which only the logs of feature level 3 have.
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
