package broker

import (
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
)

// This file lets package membership move shards (ADR 54). A shard becomes local or remote by itself,
// according to its placement and its replica's progress. The caller must have confirmed its metadata
// with a ReadIndex. Nothing here blocks; done runs on any goroutine, or never if the host stops.

// ReplicaInfo describes this node's replica of a data shard.
type ReplicaInfo = shard.ReplicaInfo

// Replicas describes this node's replicas of data shards, including those that clients do not use,
// in order. It visits every partition.
func (b *Broker) Replicas() []ReplicaInfo { return b.node.Replicas() }

// AddReplica opens an empty replica of a shard, which the shard's leader will add and fill. revision is
// the placement's Added for this node. For a new shard, founders lists its first voters, and otherwise
// it is nil. AddReplica does nothing if the node has that replica, and first drops an older one.
// Errors: replica.ErrRefused if the node has had a later one, ErrBusy during another change of the
// shard, ErrClosed, and those of the disk.
func (b *Broker) AddReplica(id record.ShardID, revision uint32, founders []record.NodeID, done func(error)) {
	b.move(id, done, func(s *shard.Shard, owns func(record.PartitionID) bool) { s.AddReplica(revision, founders, owns, done) })
}

// DropReplica deletes this node's replica of a shard, if it has one. revision is that of a placement
// without the replica, which the shard has durably reached. Errors: replica.ErrRefused if this node
// leads or its replica is not older than the revision, ErrBusy during another change of the shard,
// ErrClosed.
func (b *Broker) DropReplica(id record.ShardID, revision uint32, done func(error)) {
	b.move(id, done, func(s *shard.Shard, owns func(record.PartitionID) bool) { s.DropReplica(revision, owns, done) })
}

func (b *Broker) move(id record.ShardID, fail func(error), change func(*shard.Shard, func(record.PartitionID) bool)) {
	s := b.node.Shard(id)
	if s == nil || b.opts.Gateway {
		fail(fmt.Errorf("%w: this node cannot hold shard %d", replica.ErrRefused, id))
		return
	}
	b.metadataHooks.PartitionsOf(id, func(owns func(record.PartitionID) bool) { change(s, owns) })
}

// storedShards returns the data shards that the store knows. The metadata may name them only after its log
// has been replayed.
func (o *Options) storedShards() []record.ShardID {
	return slices.DeleteFunc(o.Store.Groups(), func(id record.ShardID) bool { return id == record.MetadataShard })
}

// opens is shard.NodeOptions.Opens.
func (o *Options) opens(id record.ShardID) (open, stored bool) {
	if _, _, _, ok := o.Store.Applied(id); ok {
		return !o.Store.Dropped(id), true
	}
	return !o.Sparse && !o.Gateway && slices.Contains(o.Joins, id), false
}
