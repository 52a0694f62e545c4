package sharegroups

import (
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/replica"
)

// AppendState implements shard.MirroredComponent.
func (c *component) AppendState(dst []byte, p *shard.Partition) []byte {
	return c.state.AppendCopy(dst, p.ID())
}

// MergeState implements shard.MirroredComponent.
func (c *component) MergeState(e *replica.Entry, p *shard.Partition, state []byte) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.state.Merge(e.Now, p.ID(), state, c.changed)
}
