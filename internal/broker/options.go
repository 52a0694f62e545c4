package broker

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"io"
	"log/slog"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/broker/tiers"
	"github.com/polylog-mq/polylog/internal/lib/budget"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/group"
	"github.com/polylog-mq/polylog/internal/state/member"
	"github.com/polylog-mq/polylog/internal/store"
)

// Options holds a broker's dependencies and settings. Store and Host are
// required.
type Options struct {
	// Node is this node's id. Default: the store's, or 1 in an empty store.
	Node record.NodeID
	// Nodes lists the members, ordered by id, with their advertised addresses. It is used until
	// the metadata log has members. Default: only this node, with no address (a protocol then
	// advertises the address that the client connected to).
	Nodes []Node
	// Joins lists the cluster's data shards for a joining node, whose store has an identity but
	// no data yet: the other nodes will send the data.
	Joins []record.ShardID
	// Sparse is set for a node that gets its replicas one by one, through AddReplica. Any other node
	// opens a replica of each shard in Joins that it has not dropped.
	Sparse bool
	// Gateway is set for a member that never has a replica of a data shard.
	Gateway bool
	// Store must be open, and must stay open until after Close.
	Store *store.Store
	// Host must have no Raft groups yet. The caller starts it after Open.
	Host *replica.Host
	// Clock is the time that sessions and long polls are measured by. Default:
	// the system's.
	Clock clock.Clock
	// Scheduler serves Broker.WithTimeout. Default: clock.Goroutines.
	Scheduler clock.Scheduler
	// Rand is the source of uuids. Default: crypto/rand.Reader.
	Rand io.Reader
	// Logger receives log messages. By default they are discarded.
	Logger *slog.Logger
	// Policy says what anonymous clients may do. The default trusts loopback.
	Policy access.Policy
	// Authorized, if not nil, is called after each action that Authorize allows a user, on the
	// caller's goroutine. Tests withdraw the right at that moment.
	Authorized func(access.Principal, access.Action)
	// Shards is the number of data shards of a fresh cluster. Default
	// DefaultShards.
	Shards int
	// Level is the feature level of a fresh cluster: member.OldestLevel or, by default, member.HighestLevel.
	Level uint32
	// InFlight bounds the bytes in flight. Default DefaultInFlight.
	InFlight int64
	// DefaultPartitions is the partition count of topics that do not specify
	// one (num.partitions). Default 1.
	DefaultPartitions int32
	// Groups are the settings of consumer groups. Default
	// group.DefaultSettings.
	Groups group.Settings
	// ConsumerTimeout is how long a session may hold a record of a queue without its own
	// timeout; see QueueSettings.ConsumerTimeout. Default 0: no limit.
	ConsumerTimeout time.Duration
	// Memory reports the process's use of the machine's memory; it must be
	// cheap and callable at any time. By default the use is unknown and causes
	// no refusals.
	Memory func() shard.Memory
	// Budget is the memory that queues reserve for deliveries to waiting consumers and long
	// polls, that the schema registry reserves for compiling, and that channels reserve for
	// messages between nodes. By default none of them is counted.
	Budget *budget.Budget
	// Observer, if not nil, is notified of the records that are stored and delivered.
	Observer Observer
	// AutoCreate lets protocols create topics on first use. The broker itself never does; see
	// AutoCreateTopics.
	AutoCreate bool
	// Background runs work that may wait for a disk, outside the loops. The default is a few
	// goroutines; a deterministic test runs the work inline.
	Background func(func())
	// Trash says which deleted objects are kept, and for how long.
	Trash metadata.TrashOptions
	// Tiers holds the settings for object storage.
	Tiers tiers.Options
	// Cold describes the cache of records that are read from object storage; the broker sets its
	// Bucket, Clock and Logger. Without Cold.FS such records cannot be read.
	Cold store.ColdOptions
}

// Node is a member of the cluster as clients see it.
type Node struct {
	ID record.NodeID
	// Rack is its failure domain, "" if none.
	Rack string
	// Addresses maps a protocol's name (kafka, kafka+tls, ...) to host:port. For this node, a missing
	// entry or "" stands for the address that the client connected to. Another node lacks that listener.
	Addresses map[string]string
	// Gateway is set if the node holds no data.
	Gateway bool
}

// Defaults.
const (
	// DefaultInFlight bounds the bytes of appends and commands that are in
	// flight on this node, unless chosen otherwise.
	DefaultInFlight = 64 << 20
	// DefaultShards is the number of data shards of a fresh cluster.
	DefaultShards = 16
)

// complete fills in the defaults and, in an empty store, creates a cluster.
func (o *Options) complete() error {
	if o.Clock == nil {
		o.Clock = clock.System()
	}
	if o.Scheduler == nil {
		o.Scheduler = clock.Goroutines{}
	}
	if o.Rand == nil {
		o.Rand = rand.Reader
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Shards == 0 {
		o.Shards = DefaultShards
	}
	if o.InFlight == 0 {
		o.InFlight = DefaultInFlight
	}
	if o.Groups == (group.Settings{}) {
		o.Groups = group.DefaultSettings()
	}
	if o.DefaultPartitions == 0 {
		o.DefaultPartitions = 1
	}
	meta, ok := o.Store.Meta()
	switch {
	case !ok && o.Node == 0:
		o.Node = 1
	case ok && o.Node == 0:
		o.Node = meta.Node
	case ok && o.Node != meta.Node:
		return fmt.Errorf("the data directory belongs to node %d, not to node %d", meta.Node, o.Node)
	}
	if o.Nodes == nil {
		o.Nodes = []Node{{ID: o.Node}}
	}
	if ok {
		return nil
	}
	if err := metadata.Begin(o.Store, o.Node, o.Shards, o.Rand); err != nil {
		return fmt.Errorf("creating a cluster: %w", err)
	}
	// Not earlier, because an empty folder could still join a cluster of a lower level.
	return o.Store.RaiseFormat(cmp.Or(o.Level, member.HighestLevel))
}
