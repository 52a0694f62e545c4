package shard

import (
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
)

// orphanDelay is the pause before shards that are still replaying their logs are asked again.
const orphanDelay = time.Second

// orphanSweep finds stored partitions that belong to no shard. Installing a snapshot can delete
// a partition without a log entry. If the node crashes before that deletion reaches a
// checkpoint, replaying the log does not repeat it, and the partition's data stays in the
// store.
//
// A stored partition that belongs to no shard may still be live, because the store can be ahead of
// the shards' checkpoints. But every stored partition was created by an entry or snapshot that
// this node had at its start. Once all shards have replayed their logs that far, a partition
// that none of them has must have been deleted.
//
// A replica that is dropped meanwhile claims nothing, although its partitions live on and may come
// back. The sweep then ends, and is repeated at the next start.
//
// The sweep visits the shards' loops one after the other, and only the loop being visited uses
// it.
type orphanSweep struct {
	node      *Node
	unclaimed []record.PartitionID
	groups    []*replica.Group
	logEnds   map[record.ShardID]record.Index
}

// DropOrphans checks the given stored partitions in the background, and drops each one that was
// deleted. It is called once, when all shards are open and the host does not run yet; logEnd
// returns the last index of a shard's log. It takes ownership of the slice.
func (n *Node) DropOrphans(stored []record.PartitionID, logEnd func(record.ShardID) record.Index) {
	o := &orphanSweep{node: n, unclaimed: stored, logEnds: map[record.ShardID]record.Index{}}
	slices.Sort(stored)
	for _, id := range n.Shards() {
		if g := n.Shard(id).Group(); g != nil {
			o.groups, o.logEnds[id] = append(o.groups, g), logEnd(id)
		}
	}
	if len(o.groups) > 0 {
		o.visit(o.groups, true)
	}
}

// visit removes the partitions of the given shards from o.unclaimed, one shard at a time. The
// argument replayed is true if all shards visited so far had replayed their logs.
func (o *orphanSweep) visit(shards []*replica.Group, replayed bool) {
	n := o.node
	switch {
	case len(o.unclaimed) == 0, slices.ContainsFunc(o.groups, (*replica.Group).Dropped):
	case len(shards) > 0:
		s, g := n.Shard(shards[0].ID()), shards[0]
		g.Post(func() {
			o.unclaimed = slices.DeleteFunc(o.unclaimed, func(p record.PartitionID) bool { return s.parts[p] != nil })
			o.visit(shards[1:], replayed && g.Applied() >= o.logEnds[s.id])
		})
	case !replayed:
		n.Clock.AfterFunc(orphanDelay, func() { o.visit(o.groups, true) })
	default:
		for _, p := range o.unclaimed {
			if s := n.ShardOf(p); s != nil && !slices.Contains(o.groups, s.Group()) {
				continue // its shard was not asked
			}
			// The snapshot that deleted the partition is durable, so the store need not wait
			// for a log entry (index 0). If a log entry deleted the partition during the sweep,
			// the store already has that drop and keeps waiting for that entry.
			n.Store.DropPartition(record.MetadataShard, 0, p)
		}
	}
}
