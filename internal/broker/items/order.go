package items

import (
	"iter"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/immutable"
	"github.com/polylog-mq/polylog/internal/state/item"
)

// shardCursor is the next item of a table in one shard.
type shardCursor struct {
	shard *component
	order immutable.Set[item.Position]
	rank  int
	next  item.Position // order.At(rank)
}

// ItemsFrom iterates in order over the positions of a table's items in all shards, starting at
// the given hash. Each step takes logarithmic time. An item that exists during the whole
// iteration is yielded exactly once.
func (x *Items) ItemsFrom(tenant, table string, from uint64) iter.Seq[item.Position] {
	return func(yield func(item.Position) bool) {
		var cursors []*shardCursor
		for _, id := range x.node.Shards() {
			c := &shardCursor{shard: x.component(id)}
			c.shard.mu.RLock()
			c.order = c.shard.state.Order(tenant, table)
			c.shard.mu.RUnlock()
			if c.seek(c.order.Rank(item.Position{Hash: from})) {
				cursors = append(cursors, c)
			}
		}
		for now := x.now(); len(cursors) > 0; {
			c := slices.MinFunc(cursors, func(a, b *shardCursor) int { return a.next.Compare(b.next) })
			c.shard.mu.RLock()
			live := c.shard.state.Get(item.Key{Tenant: tenant, Table: table, Name: c.next.Name}).Live(now)
			c.shard.mu.RUnlock()
			if live && !yield(c.next) {
				return
			}
			if !c.seek(c.rank + 1) {
				cursors = slices.DeleteFunc(cursors, func(other *shardCursor) bool { return other == c })
			}
		}
	}
}

// seek moves to a rank, and reports whether there is an item.
func (c *shardCursor) seek(rank int) bool {
	if rank >= c.order.Len() {
		return false
	}
	c.rank, c.next = rank, c.order.At(rank)
	return true
}
