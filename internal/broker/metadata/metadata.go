package metadata

import (
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/broker/ignored"
	"github.com/polylog-mq/polylog/internal/broker/metadata/frozen"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/dynamic"
	"github.com/polylog-mq/polylog/internal/state/lease"
	"github.com/polylog-mq/polylog/internal/state/subject"
	"github.com/polylog-mq/polylog/internal/state/tier"
	"github.com/polylog-mq/polylog/internal/state/topic"
	"github.com/polylog-mq/polylog/internal/state/unroutable"
)

// Options holds the dependencies of a node's Metadata. All are required.
type Options struct {
	Node *shard.Node
	// Cluster is the uuid that the cluster got when it was created.
	Cluster [16]byte
	// Nodes returns the number of nodes.
	Nodes func() int
	// DefaultPartitions is the partition count of topics that do not specify one.
	DefaultPartitions int32
	// Started is called on the group's loop once this node's new incarnation is
	// registered and the previous one's resources are deleted.
	Started func()
	// Trash may be zero.
	Trash TrashOptions
	// SpaceWanted returns how many bytes this node's disk lacks, which the trash must give up. It must not block.
	SpaceWanted func() int64
}

// Queues is notified of queue changes, on the metadata group's loop.
type Queues interface {
	// Shown reports a queue that has become visible, or whose settings have changed.
	Shown(t *shard.Topic, settings []byte)
	// PoliciesChanged supplies new settings for a topic's partition, if it is consumed
	// as a queue.
	PoliciesChanged(p *shard.Partition, settings func() *lease.Settings)
}

// Groups is notified of deleted topics, on the metadata group's loop.
type Groups interface {
	TopicDeleted(id record.TopicID)
}

// Metadata is the API for reading and changing topics, queues, exchanges, policies,
// users and parameters. All methods may be called from any goroutine.
type Metadata struct {
	node    *shard.Node
	opts    Options
	queues  Queues
	groups  Groups
	sns     SNS
	machine *machine
	frozen  *frozen.Protections
	deleted deletions
	users   atomicptr.Pointer[access.Snapshot]

	accessChanged shard.Signal

	parameters atomicptr.Pointer[parameters]
	settings   atomicptr.Pointer[dynamic.Snapshot]
	schemas    atomicptr.Pointer[subject.Snapshot]
	members    atomicptr.Pointer[members]
	jobs       atomicptr.Pointer[JobsAndRelations]
	// tierSetting and tierWatcher belong to TierSetting and WatchTierSetting.
	tierSetting atomicptr.Pointer[tier.Setting]
	tierWatcher atomicptr.Pointer[func()]
	backup      publishedBackup
	// partitionGuard is nil until GuardPartitions is called.
	partitionGuard atomicptr.Pointer[PartitionGuard]
	// copyGuard is nil until GuardCopies is called.
	copyGuard atomicptr.Pointer[CopyGuard]
	// queuesCreated and queuesDeleted count the creations and deletions that this node has
	// applied.
	queuesCreated, queuesDeleted atomic.Int64
	// trashByDefault is that of the catalog, and erased belongs to Erased.
	trashByDefault atomic.Bool
	erased         [topic.EraseReasons]atomic.Int64
	// incarnation is the number of times that this node has started. It is 0 until the current
	// start is registered.
	incarnation atomic.Uint64
	contact     contact
	unroutable  unroutableCounts
	ignored     ignored.Log
}

// New returns a node's Metadata and its internal API.
func New(o Options) (*Metadata, Hooks) {
	o.Node.RegisterQuery(func() shard.Query { return new(tieredQuery) })
	b := &Metadata{node: o.Node, opts: o}
	b.frozen = b.newFrozen()
	b.unroutable.unsent = map[unroutable.Exchange]*unsentCounts{}
	atomicptr.Store(&b.unroutable.logged, unroutable.New().Snapshot())
	b.machine, o.Node.NeedsTombstones, o.Node.Overtaken = newMachine(b), b.needsTombstones, b.noteOvertaken
	o.Node.IsCaptured = b.isCaptured
	return b, Hooks{b}
}

// Controller returns the leader of the metadata group, 0 if none is known.
func (x *Metadata) Controller() record.NodeID { return x.machine.Leader() }

// QueueChurn returns how many queues were created and deleted since the process
// started. It takes no lock.
func (x *Metadata) QueueChurn() (created, deleted int64) {
	return x.queuesCreated.Load(), x.queuesDeleted.Load()
}
