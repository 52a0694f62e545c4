package coordinator

import (
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/state/group"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// CopyOffsets stores the offsets that a group has in another cluster. It works on any node. The offsets
// expire like committed ones, so a mirror repeats those that do not change. Errors: those of group.Copy,
// shard.Node.RequireLevel and shard.Proposer.
func (co *Coordinator) CopyOffsets(c *group.Copy, done func(error)) {
	co.commandAtLevel(member.Level2, c.Group, c, done)
}

// FillOffsets is CopyOffsets with the rules and errors of group.Fill.
func (co *Coordinator) FillOffsets(c *group.Fill, done func(error)) {
	co.commandAtLevel(member.Level3, c.Group, c, done)
}

func (co *Coordinator) commandAtLevel(level uint32, id string, c group.Command, done func(error)) {
	co.node.RequireLevel(level, func(err error) {
		if err != nil {
			done(err)
			return
		}
		co.groupCommand(shard.NoClient, id, c, func(_ group.Reply, err error) { done(err) })
	})
}
