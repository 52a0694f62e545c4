package broker

import (
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// repairOptions tells the host what it needs to repair damaged records.
func (b *Broker) repairOptions() replica.RepairOptions {
	return replica.RepairOptions{
		GroupOf: func(p record.PartitionID) (record.ShardID, bool) {
			if s := b.node.ShardOf(p); s != nil {
				return s.ID(), true
			}
			return 0, false
		},
		MayFetch: func() bool { return b.Level() >= member.Level2 },
	}
}
