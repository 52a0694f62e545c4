package items

import (
	"iter"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/item"
)

// Listed is an item in the order of its table.
type Listed struct {
	item.Position
	IsSet bool
}

// shardCursor is the rest of a table's current page in one shard.
type shardCursor struct {
	shard record.ShardID
	*orderQuery
}

// ItemsFrom iterates in order over the positions of a table's items in all shards, starting at
// the given hash. Each step takes amortized logarithmic time. An item that exists during the whole
// iteration is yielded exactly once. An error ends the iteration.
func (x *Items) ItemsFrom(tenant, table string, from uint64) iter.Seq2[Listed, error] {
	return func(yield func(Listed, error) bool) {
		shards := x.node.Shards() // read once, because shards may be added meanwhile
		pages, err := awaitEach(x.node, shards, func() *orderQuery {
			return &orderQuery{items: x, table: tableID{tenant, table}, from: item.Position{Hash: from}, size: firstPage}
		})
		var cursors []*shardCursor
		for i, page := range pages {
			cursors = append(cursors, &shardCursor{shards[i], page})
		}
		for err == nil {
			for i := 0; i < len(cursors) && err == nil; i++ {
				err = cursors[i].fill()
			}
			cursors = slices.DeleteFunc(cursors, func(c *shardCursor) bool { return len(c.found) == 0 })
			if err != nil {
				break
			} else if len(cursors) == 0 {
				return
			}
			c := slices.MinFunc(cursors, func(a, b *shardCursor) int { return a.found[0].Compare(b.found[0].Position) })
			if !yield(c.found[0], nil) {
				return
			}
			c.found = c.found[1:]
		}
		yield(Listed{}, err)
	}
}

// fill reads further pages until the cursor has an item, or the shard has no more.
func (c *shardCursor) fill() error {
	for len(c.found) == 0 && c.next != nil {
		c.orderQuery = &orderQuery{items: c.items, table: c.table, from: *c.next, size: min(2*c.size, maxPage)}
		if err := c.items.node.AwaitQuery(c.shard, c.orderQuery, shard.Recent); err != nil {
			return err
		}
	}
	return nil
}

// awaitEach is shard.QueryEach for a caller that may block.
func awaitEach[Q shard.Query](n *shard.Node, ids []record.ShardID, create func() Q) (all []Q, err error) {
	answered := make(chan struct{})
	shard.QueryEach(n, ids, shard.Recent, create, func(replies []Q, failure error) {
		all, err = replies, failure
		close(answered)
	})
	<-answered
	return all, err
}
