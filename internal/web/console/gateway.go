package console

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/cluster/membership"
	"github.com/polylog-mq/polylog/internal/ops"
)

// confirmEmpty returns an error if a list is empty at a gateway while a shard has no leader. The
// gateway has no copy of that shard, so it cannot tell whether the shard holds anything.
func (q *request) confirmEmpty(empty bool) error {
	if !empty || !q.c.node.Broker().Gateway() {
		return nil
	}
	if slices.ContainsFunc(q.c.node.Members().Status().Shards, func(s membership.ShardStatus) bool { return s.Leader == 0 }) {
		return ops.Errorf(ops.Unavailable, "a shard has no leader, so this gateway cannot show the list; try a node with data")
	}
	return nil
}
