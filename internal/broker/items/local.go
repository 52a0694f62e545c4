package items

import (
	"github.com/polylog-mq/polylog/internal/lib/immutable/btree"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/item"
)

// This file lets another part of the broker follow its own tables in this node's replicas.

// watcher holds the arguments of Watch.
type watcher struct {
	table   string
	written func(record.ShardID, item.Key, *item.Item)
}

// Watch has written called, on the shard's loop, after each item.Put in the tables of a name. The item is nil after
// a deletion. Expiry and snapshots are not reported. It may be called once, before the shards open.
func (x *Items) Watch(table string, written func(record.ShardID, item.Key, *item.Item)) {
	x.watcher = watcher{table, written}
}

// SeekLocal returns the first item at or after a key, in a table with item.SortedPrefix. The item may have expired.
func (x *Items) SeekLocal(id record.ShardID, from item.Key) (found Named, ok bool) {
	c := x.component(id)
	c.mu.RLock()
	defer c.mu.RUnlock()
	order := c.state.Order(from.Tenant, from.Table)
	rank := btree.Rank(order, item.Position{Name: from.Name})
	if rank == btree.Len(order) {
		return Named{}, false
	}
	from.Name = btree.At(order, rank).Name
	return Named{from.Name, c.state.Get(from)}, true
}

// CountLocal returns how many items a shard has in the tables of a name, in all tenants.
func (x *Items) CountLocal(id record.ShardID, table string) int {
	c := x.component(id)
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.state.Count(table)
}
