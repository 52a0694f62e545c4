package cursors

import (
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/state/cursor"
)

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

// LookAtCursors is ViewCursors for the groups of a partition, by name, and the ends of its log.
func (x *Cursors) LookAtCursors(p *shard.Partition, fn func(groups []*cursor.Group, ends shard.Ends), done func(error)) {
	x.ViewCursors(p, func(v View) { fn(v.State.Groups(p.ID()), shard.EndsOf(p)) }, done)
}
