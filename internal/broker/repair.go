package broker

import (
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/store"
)

// IsReported reports whether err is damage or a failure of the bucket. Both are logged already, so
// a protocol need not log them with every request, and a later attempt may succeed.
func IsReported(err error) bool { return store.IsReported(err) }

// repairOptions returns the callbacks that the host needs to repair damaged records.
func (b *Broker) repairOptions() replica.RepairOptions {
	return replica.RepairOptions{
		GroupOf: func(p record.PartitionID) (record.ShardID, bool) {
			if s := b.node.ShardOf(p); s != nil {
				return s.ID(), true
			}
			return 0, false
		},
		Describe: b.node.Describe,
	}
}
