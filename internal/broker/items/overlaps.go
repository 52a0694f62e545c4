package items

import (
	"errors"
	"fmt"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/item"
)

// overlapsTable is spread over the shards. Its items are named after an Overlap's fields, and have no value.
const (
	overlapsTable = "redis overlaps"
	overlapName   = "%d %d %d"
)

// Overlap says that the Redis transactions of one node may not have excluded the clients of another, because the two
// were disconnected (ADR 87).
type Overlap struct {
	Transactions, Clients record.NodeID
	// Until is when the nodes connected again.
	Until record.LogTime
}

// MarkOverlap stores that a node's transactions have overlapped with this node's clients until now. It does not block,
// and retries while the report is current.
func (x *Items) MarkOverlap(node record.NodeID) {
	now := x.now()
	x.putOverlap(item.Put{
		Key: item.Key{Table: overlapsTable, Name: fmt.Sprintf(overlapName, uint64(node), uint64(x.node.ID), int64(now))}, Ends: now + markLifetime,
	})
}

func (x *Items) putOverlap(c item.Put) {
	x.ForceItem(shard.NoClient, new(c), true, func(_ *item.Item, err error) {
		if err != nil && !errors.Is(err, item.ErrChanged) && !errors.Is(err, replica.ErrStopped) && x.now() < c.Ends {
			x.node.Clock.AfterFunc(splitPeriod, func() { x.putOverlap(c) })
		}
	})
}

// Overlaps passes done the overlaps of the last hour, in no order. done and the errors are as for shard.Node.Query.
func (x *Items) Overlaps(done func([]Overlap, error)) {
	create := func() *tableQuery { return &tableQuery{items: x, table: tableID{name: overlapsTable}, list: true} }
	shard.QueryAll(x.node, shard.Recent, create, func(replies []*tableQuery, err error) {
		var found []Overlap
		for _, q := range replies {
			for _, mark := range q.found {
				var o Overlap
				if _, malformed := fmt.Sscanf(mark.Name, overlapName, &o.Transactions, &o.Clients, &o.Until); malformed == nil {
					found = append(found, o)
				}
			}
		}
		done(found, err)
	})
}
