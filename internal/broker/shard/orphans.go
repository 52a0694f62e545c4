package shard

import (
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/record"
)

// orphanDelay is the pause before shards that are still replaying their logs are asked again.
const orphanDelay = time.Second

// orphanSweep finds stored partitions that belong to no shard. A snapshot can delete a partition
// without a log entry, so replay does not repeat a drop that a crash has kept out of the checkpoint.
//
// The store can also be ahead of the shards' checkpoints. But every stored partition was created
// by an entry or snapshot that this node had at its start. Once all shards have applied that much,
// a partition that none of them has was deleted.
//
// The sweep visits the shards' loops one after the other, and belongs to the one that it is on.
type orphanSweep struct {
	node      *Node
	unclaimed []record.PartitionID
	logEnds   map[record.ShardID]record.Index
}

// DropOrphans drops, in the background, those of the stored partitions that were deleted. It is
// called once, when all shards are open and the host does not run yet; logEnd returns the last
// index of a shard's log. It takes ownership of stored.
func (n *Node) DropOrphans(stored []record.PartitionID, logEnd func(record.ShardID) record.Index) {
	o := &orphanSweep{node: n, unclaimed: stored, logEnds: map[record.ShardID]record.Index{}}
	slices.Sort(stored)
	for _, id := range n.Shards() {
		o.logEnds[id] = logEnd(id)
	}
	if len(o.logEnds) > 0 {
		o.visit(n.Shards(), true)
	}
}

// visit lets the given shards claim their partitions. replayed is set if all shards visited
// before them had replayed their logs.
func (o *orphanSweep) visit(shards []record.ShardID, replayed bool) {
	n := o.node
	switch {
	case len(o.unclaimed) == 0:
	case len(shards) > 0:
		s, g := n.Shard(shards[0]), n.Host.Group(shards[0])
		g.Post(func() {
			o.unclaimed = slices.DeleteFunc(o.unclaimed, func(p record.PartitionID) bool { return s.parts[p] != nil })
			o.visit(shards[1:], replayed && g.Applied() >= o.logEnds[s.id])
		})
	case !replayed:
		n.Clock.AfterFunc(orphanDelay, func() { o.visit(n.Shards(), true) })
	default:
		for _, p := range o.unclaimed {
			// The snapshot is durable, so the drop waits for no entry. A partition that an
			// entry has deleted meanwhile is dropped already, and keeps waiting for that entry.
			n.Store.DropPartition(record.MetadataShard, 0, p)
		}
	}
}
