package broker

import (
	"context"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/coordinator"
	"github.com/polylog-mq/polylog/internal/broker/intents"
	"github.com/polylog-mq/polylog/internal/broker/items"
	"github.com/polylog-mq/polylog/internal/broker/jobs"
	"github.com/polylog-mq/polylog/internal/broker/keylocks"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/mirrors"
	"github.com/polylog-mq/polylog/internal/broker/mqttstore"
	"github.com/polylog-mq/polylog/internal/broker/pubsub"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/redisgroups"
	"github.com/polylog-mq/polylog/internal/broker/registry"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/broker/sharegroups"
	"github.com/polylog-mq/polylog/internal/broker/sns"
	"github.com/polylog-mq/polylog/internal/broker/tiers"
	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// Broker is the state of one node. Callers take the part that they need; Broker's own methods
// are the operations that span several parts. All methods, those of the parts included, may be
// called from any goroutine.
type Broker struct {
	// Metadata holds the definitions: topics, exchanges, policies, users and cluster members.
	Metadata *metadata.Metadata
	// Queues routes, publishes, delivers and settles the messages of queues.
	Queues *queues.Queues
	// SNS holds the rules of SNS topics and subscriptions, and publishes to them.
	SNS *sns.Service
	// Groups coordinates Kafka's consumer groups and transactions.
	Groups *coordinator.Coordinator
	// ShareGroups leases records to the members of Kafka's share groups.
	ShareGroups *sharegroups.Shares
	// RedisGroups holds the consumer groups of Redis streams.
	RedisGroups *redisgroups.Groups
	// Items holds Redis strings and DynamoDB items.
	Items *items.Items
	// MQTT holds the sessions, wills and retained messages of MQTT clients.
	MQTT *mqttstore.Store
	// KeyLocks isolates Redis transactions.
	KeyLocks *keylocks.Locks
	// Intents finishes Redis transactions that a failure has interrupted.
	Intents *intents.Intents
	// PubSub delivers the messages of Redis channels, which are not stored.
	PubSub *pubsub.Hub
	// Registry is the schema registry.
	Registry *registry.Registry
	// Jobs holds the tasks of jobs; Metadata has their definitions.
	Jobs *jobs.Jobs
	// Mirrors appends to the topics that are copies of another cluster's, and opens them.
	Mirrors *mirrors.Mirrors
	// Tiers moves old records to object storage.
	Tiers *tiers.Tiers

	opts    Options
	cluster [16]byte
	node    *shard.Node
	ready   readiness
	nodes   atomicptr.Pointer[nodeCache]
	// controller signals leader changes of the metadata group.
	controller shard.Signal

	queueHooks    queues.Hooks
	metadataHooks metadata.Hooks
	mqttHooks     mqttstore.Hooks
}

// Open recovers the node's shards, or creates a one-node cluster in an empty store, and opens
// their Raft groups on the host. The broker serves requests once the host runs and Ready is
// closed.
func Open(opts Options) (*Broker, error) {
	if err := opts.complete(); err != nil {
		return nil, err
	}
	meta, _ := opts.Store.Meta()
	b := &Broker{opts: opts, cluster: meta.Cluster}
	b.ready.done = make(chan struct{})
	opts.Host.AwaitUpgrade() // until the metadata shows the feature level
	b.node = shard.NewNode(shard.NodeOptions{
		ID: opts.Node, Clock: opts.Clock, Log: opts.Logger, Store: opts.Store, Host: opts.Host, Rand: opts.Rand,
		InFlight: opts.InFlight, Memory: opts.Memory, Background: opts.Background, LeaderChanged: b.leaderChanged,
		Observer: opts.Observer, Gateway: opts.Gateway, Sparse: opts.Sparse, Opens: opts.opens,
		BecameRemote: func(id record.ShardID) { b.metadataHooks.ShardBecameRemote(id) },
	})
	b.Metadata, b.metadataHooks = metadata.New(metadata.Options{
		Node: b.node, Cluster: meta.Cluster, Nodes: func() int { return len(b.DataNodes()) }, DefaultPartitions: opts.DefaultPartitions,
		Started: b.started, Trash: opts.Trash, SpaceWanted: b.spaceWanted,
	})
	b.Registry = registry.New(b.Metadata, b.Authorize, opts.Budget)
	b.node.Schemas = b.Registry
	b.Mirrors = mirrors.New(b.node, b.Metadata, b.metadataHooks)
	b.openTiers()
	b.openPubSub()
	b.openKeyLocks()
	b.Queues, b.queueHooks = queues.New(b.node, b.metadataHooks, opts.ConsumerTimeout, opts.Budget)
	var topics sns.Hooks
	b.SNS, topics = sns.New(b.node, b.Metadata, b.metadataHooks, b.Queues, b.queueHooks)
	b.queueHooks.Connect(topics)
	var groups coordinator.Hooks
	b.Groups, groups = coordinator.New(b.node, b.metadataHooks, b.Metadata, opts.Groups)
	b.node.Transactions = groups
	b.node.Components = b.openComponents(groups)
	b.node.AddShards(slices.Concat(opts.Joins, opts.storedShards()))
	if err := b.metadataHooks.Open(b.queueHooks, groups, topics); err != nil {
		return nil, err
	}
	if err := b.node.OpenShards(); err != nil {
		return nil, err
	}
	b.node.DropOrphans(opts.Store.Partitions(), func(id record.ShardID) record.Index { return opts.Store.Log(id).LastIndex() })
	opts.Host.Repair(b.repairOptions())
	b.ready.expect(append(b.node.Shards(), record.MetadataShard, incarnationStep))
	b.Tiers.Start(b.ready.done)
	return b, nil
}

// openComponents creates the remaining parts, and returns the function that builds all state
// machines of one data shard. A shard applies and ticks them in this order.
func (b *Broker) openComponents(groups coordinator.Hooks) func(*shard.Shard) []shard.Component {
	var ofRedisGroups, ofItems, ofIntents, ofShareGroups, ofJobs func(*shard.Shard) shard.Component
	b.RedisGroups, ofRedisGroups = redisgroups.New(b.node, redisgroups.Keys{IsRedisStream: IsPlainStream, Expire: b.expireKey})
	b.Items, ofItems = items.New(b.node)
	b.MQTT, b.mqttHooks = mqttstore.New(b.node, b.Metadata, b.metadataHooks, b.Items)
	b.queueHooks.UseEpochs(b.mqttHooks.Epoch)
	b.Intents, ofIntents = intents.New(b.node, func() uint64 { return b.metadataHooks.Owner(0).Incarnation })
	b.Jobs, ofJobs = jobs.New(b.node, b.metadataHooks)
	b.ShareGroups, ofShareGroups = sharegroups.New(sharegroups.Options{
		Node: b.node, Definitions: b.Metadata, Policies: b.metadataHooks, Groups: groups, Letters: b.queueHooks,
	})
	return func(s *shard.Shard) []shard.Component {
		return append(groups.Components(s), b.queueHooks.Component(s), ofRedisGroups(s), ofItems(s), ofShareGroups(s), ofJobs(s), ofIntents(s))
	}
}

// Ready returns a channel that is closed once every shard of this node has a leader, the shards
// that this node leads have applied the entries committed before the start, and the definitions
// owned by the node's previous incarnation are deleted.
func (b *Broker) Ready() <-chan struct{} { return b.ready.done }

// started is called once the metadata group has applied this node's new incarnation, and so all earlier definitions.
func (b *Broker) started() {
	b.node.DefinitionsLoaded()
	b.ready.led(incarnationStep)
}

// leaderChanged is called on the loop of a group whose leader has changed.
func (b *Broker) leaderChanged(id record.ShardID, self bool, leader record.NodeID) {
	if self || leader != 0 && leader != b.opts.Node {
		b.ready.led(id)
	}
	if id == record.MetadataShard {
		b.controller.Notify()
		if self && !b.Replicated(id) {
			b.node.RaiseAlone()
		}
	} else if self {
		b.metadataHooks.ShardLed(id)
	}
}

// Close refuses new operations with ErrClosed and waits until the pending ones are answered. It
// returns ctx's error if ctx ends first. The store and the host stay open: stop them
// afterwards.
func (b *Broker) Close(ctx context.Context) error {
	defer b.Tiers.Close()
	defer b.KeyLocks.Close()
	defer b.PubSub.Close()
	defer b.PubSub.Leave(ctx.Done())
	if cold := b.Cold(); cold != nil {
		defer cold.Close()
	}
	select {
	case <-b.Drain():
		return nil
	case <-ctx.Done():
		return fmt.Errorf("closing the broker: %w", ctx.Err())
	}
}

// Drain refuses new operations with ErrClosed and returns a channel that is closed once the
// pending ones are answered.
func (b *Broker) Drain() <-chan struct{} {
	b.Metadata.LogUnroutable()
	drained := b.node.Close()
	b.Groups.EndWaits()
	return drained
}

// ClusterID returns the uuid that the cluster got when it was created.
func (b *Broker) ClusterID() [16]byte { return b.cluster }

// NodeID returns this node's id.
func (b *Broker) NodeID() record.NodeID { return b.opts.Node }

// Nodes returns the members, ordered by id. The result is shared: read only.
func (b *Broker) Nodes() []Node {
	members := b.Metadata.Members()
	if !members.Founded() {
		return b.opts.Nodes
	}
	return b.cachedNodes(members).nodes
}

func (b *Broker) cachedNodes(members *member.Snapshot) *nodeCache {
	if seen := atomicptr.Load(&b.nodes); seen != nil && seen.members == members {
		return seen
	}
	seen := &nodeCache{members: members}
	for _, m := range members.Nodes() {
		n := Node{ID: m.ID, Rack: m.Rack, Gateway: m.Gateway, Addresses: map[string]string{}}
		for _, a := range m.Addresses {
			n.Addresses[a.Protocol] = a.Address
		}
		if m.ID == b.opts.Node && len(b.opts.Nodes) == 1 { // if none is configured, the address that the client connected to is used
			n.Addresses = b.opts.Nodes[0].Addresses
		}
		seen.nodes = append(seen.nodes, n)
		if m.ID != b.opts.Node {
			seen.others = append(seen.others, m.ID)
		}
	}
	atomicptr.Store(&b.nodes, seen)
	return seen
}

// DataNodes is Nodes without the gateways.
func (b *Broker) DataNodes() []Node {
	return slices.DeleteFunc(slices.Clone(b.Nodes()), func(n Node) bool { return n.Gateway })
}

// nodeCache caches the result of Nodes for one snapshot of the members.
type nodeCache struct {
	members *member.Snapshot
	nodes   []Node
	others  []record.NodeID // all but this node
}

// Shards returns the ids of the data shards, in order.
func (b *Broker) Shards() []record.ShardID { return b.node.Shards() }

// LocalShards returns the data shards that are not Remote, in order.
func (b *Broker) LocalShards() []record.ShardID { return b.node.LocalShards() }

// Remote reports whether this node's clients use another node's replica of a group. That changes as
// shards move.
func (b *Broker) Remote(id record.ShardID) bool {
	return id != record.MetadataShard && b.node.Shard(id).Remote()
}

// Gateway reports whether this node is a member that holds no data.
func (b *Broker) Gateway() bool { return b.opts.Gateway }

// CoordinatorNode returns the leader of the shard that holds a key, such as a group id or
// transactional id. It returns ErrNotLeader while there is no leader.
func (b *Broker) CoordinatorNode(key string) (Node, error) {
	leader := b.Groups.CoordinatorOf(key)
	nodes := b.Nodes()
	i := slices.IndexFunc(nodes, func(n Node) bool { return n.ID == leader })
	if leader == 0 || i < 0 {
		return Node{}, fmt.Errorf("%w: no coordinator is known", ErrNotLeader)
	}
	return nodes[i], nil
}

// Quorum is the state of the metadata group, as this node knows it.
type Quorum struct {
	Leader record.NodeID // 0 if none is known
	Term   record.Term
	// Applied is the index of the last entry that this node has applied.
	Applied          record.Index
	Voters, Learners []record.NodeID
}

// Quorum returns the state of the metadata group.
func (b *Broker) Quorum() Quorum {
	g := b.metadataHooks.Group()
	q := Quorum{Applied: g.Applied()}
	q.Leader, q.Term = g.Leader()
	q.Voters, q.Learners = g.Members()
	return q
}

// AutoCreateTopics reports whether a protocol may create a topic on first use.
func (b *Broker) AutoCreateTopics() bool { return b.opts.AutoCreate }

// DefaultPartitions returns the partition count of topics that do not specify
// one.
func (b *Broker) DefaultPartitions() int32 { return b.opts.DefaultPartitions }

// Authorize returns nil if the principal may perform action a on r, otherwise an error that
// wraps access.ErrDenied. Every entry point calls it for every operation. Users are checked against
// their rights and tags, anonymous clients against Options.Policy. It takes no lock, and allocates
// nothing when it allows a protocol's request.
func (b *Broker) Authorize(who access.Principal, a access.Action, r access.Resource) error {
	if who.Name == "" {
		return b.opts.Policy.Authorize(who, a, r)
	}
	err := b.Metadata.AuthorizeUser(who, a, r)
	if err == nil && b.opts.Authorized != nil {
		b.opts.Authorized(who, a)
	}
	return err
}

// Accepting reports whether a connection that has just submitted records should
// keep reading requests. When too many bytes are in flight, or the store asks
// for a pause, it is false, and resume is called once, from any goroutine, when
// reading may continue; resume must not block. A connection that keeps reading
// regardless gets ErrBusy.
func (b *Broker) Accepting(resume func()) bool { return b.node.Accepting(resume) }

// AcceptingAfter is Accepting for a connection that has the given bytes of requests in flight. If they
// are few, it is not paused for the backlog of others.
func (b *Broker) AcceptingAfter(inFlight int, resume func()) bool {
	return b.node.AcceptingAfter(inFlight, resume)
}

// AwaitAccepting waits until a request may write, or ctx is done. It is for protocols that have no
// connection to pause.
func (b *Broker) AwaitAccepting(ctx context.Context) { b.node.AwaitAccepting(ctx) }

// Help runs the shards' loops on the calling goroutine, to process appends that were submitted
// without waking those loops. It may write the log and call Done of any append before it
// returns, so the caller must hold no lock that those callbacks take. It reports whether the
// calling goroutine did the work. See replica.Host.Help.
func (b *Broker) Help() (helped bool) { return b.opts.Host.Help() }

// HelpWith is Help for the operations that start begins; see replica.Host.HelpWith.
func (b *Broker) HelpWith(start func()) { b.opts.Host.HelpWith(start) }

// NoteRequest records that a client has sent a request, so that jobs return the cores that they have borrowed.
func (b *Broker) NoteRequest() { b.node.NoteRequest() }

// TakeRequested reports whether a client has sent a request, or a producer's records were applied, since the last call.
func (b *Broker) TakeRequested() bool { return b.node.TakeRequested() }

// Health returns the state of this node's store and memory.
func (b *Broker) Health() shard.Health { return b.node.Health() }

// Alarm returns why this node refuses to store more, or nil: ErrMemoryLow, ErrDiskFull, ErrStorage.
func (b *Broker) Alarm() error { return b.node.Alarm() }

// NewWaiter returns a waiter that calls wake once for each Wait that is not canceled. wake runs
// on a shard's loop, on a timer or inside Wait; it must not block and must not call the
// waiter's methods.
func (b *Broker) NewWaiter(wake func()) *shard.Waiter { return b.node.NewWaiter(wake) }

// WatchRoutes returns a channel that is closed by the next change of exchanges,
// bindings, policies, queues or topics.
func (b *Broker) WatchRoutes() <-chan struct{} { return b.node.Routes.Watch() }
