package cursors

import "github.com/polylog-mq/polylog/internal/broker/shard"

// CursorPartitions returns the partitions that have at least one group, in no order.
func (x *Cursors) CursorPartitions() (all []*shard.Partition) {
	x.mu.RLock()
	defer x.mu.RUnlock()
	seen := map[*shard.Partition]bool{}
	for _, g := range x.groups {
		if p := g.Partition(); !seen[p] {
			seen[p] = true
			all = append(all, p)
		}
	}
	return all
}
