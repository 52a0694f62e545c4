package coordinator

import (
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/state/group"
)

// CopyOffsets stores the offsets that a group has in another cluster. It works on any node. The offsets
// expire like committed ones, so a mirror repeats those that do not change. Errors: those of group.Copy
// and shard.Proposer.
func (co *Coordinator) CopyOffsets(c *group.Copy, done func(error)) {
	co.groupCommand(shard.NoClient, c.Group, c, func(_ group.Reply, err error) { done(err) })
}

// FillOffsets is CopyOffsets with the rules and errors of group.Fill.
func (co *Coordinator) FillOffsets(c *group.Fill, done func(error)) {
	co.groupCommand(shard.NoClient, c.Group, c, func(_ group.Reply, err error) { done(err) })
}
