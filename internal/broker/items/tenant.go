package items

import (
	"errors"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/item"
)

// deleteBatch bounds the deletions in flight to one shard.
const deleteBatch = 128

// DeleteItemsOf deletes a tenant's items in all shards, except items that are written during
// the call. After an error some items may be left. done may run on any goroutine. Errors are
// those of shard.Node.Query and shard.Proposer.
func (x *Items) DeleteItemsOf(tenant string, done func(error)) {
	shards := x.node.Shards()
	finish := shard.Gather(len(shards), done)
	for _, id := range shards {
		q := &tenantQuery{items: x, tenant: tenant}
		x.node.Query(id, q, shard.Fresh, func(err error) {
			if err != nil {
				finish(err)
				return
			}
			x.deleteAll(id, q.deletions, finish)
		})
	}
}

// deleteAll proposes deletions to a shard, one batch after the other.
func (x *Items) deleteAll(id record.ShardID, deletions []item.Put, done func(error)) {
	n := min(len(deletions), deleteBatch)
	applied := shard.Gather(n, func(err error) {
		if err != nil || n == len(deletions) {
			done(err)
			return
		}
		x.deleteAll(id, deletions[n:], done)
	})
	for i := range deletions[:n] {
		x.node.Proposer(id).ProposeOwn(shard.KindItem, deletions[i].AppendTo(nil), func(_ any, err error) {
			if errors.Is(err, item.ErrChanged) { // it has expired, or was written again
				err = nil
			}
			applied(err)
		})
	}
}
