package shard

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/google/uuid"

	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/topic"
	"github.com/polylog-mq/polylog/internal/state/txn"
	"github.com/polylog-mq/polylog/internal/store"
)

// NodeOptions holds the dependencies of a node's shards. All but Gateway, Sparse, Memory,
// Background and Observer are required.
type NodeOptions struct {
	ID    record.NodeID
	Clock clock.Clock
	Log   *slog.Logger
	Store Storage
	Host  *replica.Host
	Rand  io.Reader
	// Gateway means that the node never has a data shard, and Sparse that it began without any.
	Gateway, Sparse bool
	// Opens reports whether OpenShards must open a replica of a shard, and whether that has a checkpoint.
	Opens func(record.ShardID) (open, stored bool)
	// BecameRemote is called on a shard's loop when the catalog must define its partitions again.
	BecameRemote func(record.ShardID)
	// InFlight bounds the bytes of operations in flight.
	InFlight int64
	// Memory returns the process's memory usage; nil if it is unknown.
	Memory func() Memory
	// Background runs tasks that may block on disk; if nil, a small goroutine pool does.
	Background func(func())
	// Observer, if not nil, is notified of the records that are stored and delivered.
	Observer Observer
	// Components creates a shard's components, in the order in which they are ticked and
	// checkpointed.
	Components func(*Shard) []Component
	// Transactions coordinates the transactions that AppendIn writes to.
	Transactions Transactions
	// LeaderChanged is called on the loop of a group whose leader has changed, 0 if none is
	// known. self means that this node leads.
	LeaderChanged func(id record.ShardID, self bool, leader record.NodeID)
}

// Transactions is the part of the transaction coordinator that appends use.
type Transactions interface {
	// Join adds partitions to a transaction. done receives the transaction's number, which the
	// mark that enlists the producer needs.
	Join(c *txn.Add, done func(number uint64, err error))
}

// Node holds the state that the shards of one node share: the clock, the store, the budget of
// bytes in flight, and the handles of partitions and topics. Its methods may be called from any
// goroutine.
type Node struct {
	NodeOptions

	background    workerPool
	budget        *budget
	health        *healthCache
	closed        atomic.Bool
	requested     atomic.Bool // see NoteRequest
	links         atomicptr.Pointer[Links]
	connected     sync.Map // record.NodeID to the monotonic time at which it connected
	stalledAt     sync.Map // record.NodeID to the monotonic time at which its latest stall ended
	incarnation   atomic.Uint64
	dedupKeys     atomic.Int64 // deduplication keys in all shards
	elections     atomic.Int64 // elections won by this node
	announcing    atomic.Bool  // set while the timer of startAnnouncing runs
	fullNodes     atomicptr.Pointer[[]record.NodeID]
	forwarding    atomic.Bool
	alarmedNodes  atomicptr.Pointer[[]record.NodeID]
	sheddingNodes atomicptr.Pointer[[]record.NodeID]
	randMu        sync.Mutex
	level         featureLevel
	queries       queries
	startup       startup

	metadata *Member
	shards   atomicptr.Pointer[shardSet]
	layout   atomicptr.Pointer[layout]
	opened   atomic.Bool // set by OpenShards
	slots    atomicptr.Pointer[[topic.Slots]record.ShardID]
	handles  struct {
		sync.Mutex
		byID map[record.PartitionID]*Partition
	}

	// Schemas must be set before the first write to a topic that validates schemas.
	Schemas SchemaValidator
	// Cold reads the records that only the bucket has. It must be set before the first read,
	// and may stay nil on a node that never has a bucket.
	Cold *store.Cold
	// failedReads maps a partition's id to its latest *FailedRead.
	failedReads sync.Map
	// ProducersMustWait reports whether producers outrun the uploads to the bucket. It is nil or set
	// before the first write, and is safe for concurrent use.
	ProducersMustWait func(*store.Health) bool
	// MayEvict reports whether this node may remove its copy of a partition's tiered records. It is nil or
	// set before the host runs, and is called on the partition's loop.
	MayEvict func(*Partition) bool
	// NeedsTombstones reports whether compaction must keep a topic's tombstones whatever their age.
	// It is nil or set before a shard is opened, and is safe for concurrent use.
	NeedsTombstones func(record.TopicID) bool
	// IsCaptured reports whether a topic holds a captured table. It is nil or set before the first write, and
	// is safe for concurrent use.
	IsCaptured func(*Topic) bool
	// Overtaken reports that a batch with this Order.Topic was appended out of order. Every replica calls it on the
	// shard's loop, also during a replay. It must be set before a shard with such batches is opened.
	Overtaken func(topic uint64, p *Partition, at record.LogTime)

	// Topics and Routes are published by the metadata group.
	Topics *Topics
	Routes Routes
}

// NewNode returns a node without shards.
func NewNode(o NodeOptions) *Node {
	n := &Node{NodeOptions: o, Topics: newTopics()}
	atomicptr.Store(&n.shards, &shardSet{byID: map[record.ShardID]*Shard{}})
	atomicptr.Store(&n.layout, new(layout))
	n.handles.byID = map[record.PartitionID]*Partition{}
	n.background.external = o.Background
	n.registerLogQueries()
	n.health = newHealthCache(o.Clock, n.Health)
	n.budget = newBudget(o.InFlight, o.Clock, n.debt)
	return n
}

// debt returns how far the node is behind its producers, where 1 makes them wait.
func (n *Node) debt() float64 {
	h := &n.health.get().Health
	if n.ProducersMustWait != nil && n.ProducersMustWait(h) {
		return 1
	}
	return h.Debt
}

// shardSet holds a node's data shards. It is immutable.
type shardSet struct {
	byID map[record.ShardID]*Shard
	ids  []record.ShardID // ascending
}

// AddShards creates the state machines of shards that are not known yet. Once the node is open they
// begin as remote, and only the metadata group's loop may call AddShards.
func (n *Node) AddShards(ids []record.ShardID) {
	byID := maps.Clone(atomicptr.Load(&n.shards).byID)
	for _, id := range ids {
		if byID[id] != nil {
			continue
		}
		s, open := newShard(n, id), false
		if !n.opened.Load() {
			open, s.stored = n.Opens(id)
		}
		s.remote.Store(!open)
		byID[id] = s
	}
	atomicptr.Store(&n.shards, &shardSet{byID, SortedKeys(byID)})
}

// OpenShards opens the node's replicas of data shards, after the metadata group. The host must not
// run yet.
func (n *Node) OpenShards() error {
	for _, id := range n.LocalShards() {
		s := n.Shard(id)
		if err := s.Join(s); err != nil {
			return fmt.Errorf("opening shard %d: %w", id, err)
		}
		s.reconsider()
	}
	n.opened.Store(true)
	return nil
}

// Shard returns a data shard, local or remote, nil if there is none of this id.
func (n *Node) Shard(id record.ShardID) *Shard { return atomicptr.Load(&n.shards).byID[id] }

// Shards returns the ids of all data shards, in order. Shards are added over time, and never removed.
func (n *Node) Shards() []record.ShardID { return slices.Clone(atomicptr.Load(&n.shards).ids) }

// LocalShards is Shards without the remote ones.
func (n *Node) LocalShards() []record.ShardID {
	return slices.DeleteFunc(n.Shards(), func(id record.ShardID) bool { return n.Shard(id).Remote() })
}

// Close refuses new operations with ErrStopped and returns a channel that is closed once the
// pending ones are answered.
func (n *Node) Close() <-chan struct{} {
	n.closed.Store(true)
	for _, id := range n.Shards() {
		n.Shard(id).finish()
	}
	return n.budget.drained()
}

// Closed reports whether new operations are refused.
func (n *Node) Closed() bool { return n.closed.Load() }

// Accepting reports whether a connection that has just submitted records should keep
// reading requests. It returns false when too many bytes are in flight or the store
// asks for a pause. resume is then called once, from any goroutine, when reading may
// continue; it must not block. A connection that keeps reading regardless gets ErrBusy.
func (n *Node) Accepting(resume func()) bool { return n.budget.accepting(resume) }

// AcceptingAfter is Accepting for a connection that has the given bytes of requests in flight.
func (n *Node) AcceptingAfter(inFlight int, resume func()) bool {
	return !n.budget.pauses() || n.budget.exempts(inFlight) || n.budget.accepting(resume)
}

// AwaitAccepting is Accepting for a request that is about to write and has a goroutine of its own.
// It returns when the write may go ahead, when it would be refused, or when ctx is done.
func (n *Node) AwaitAccepting(ctx context.Context) {
	if !n.budget.pauses() || n.Alarm() != nil {
		return
	}
	resumed := make(chan struct{})
	if !n.Accepting(func() { close(resumed) }) {
		select {
		case <-resumed:
		case <-ctx.Done():
		}
	}
}

// Admit charges an operation's bytes to the budget, or refuses it.
func (n *Node) Admit(bytes int) error {
	if n.closed.Load() {
		return replica.ErrStopped
	}
	if !n.budget.acquire(bytes) {
		return replica.ErrBusy
	}
	return nil
}

// Release returns the bytes that Admit charged.
func (n *Node) Release(bytes int) { n.budget.release(bytes) }

// NoteRequest records that the node is working for a client. It is called for every request, so it
// writes the shared flag only if that changes.
func (n *Node) NoteRequest() {
	if !n.requested.Load() {
		n.requested.Store(true)
	}
}

// TakeRequested reports whether NoteRequest was called since the last call.
func (n *Node) TakeRequested() bool { return n.requested.Load() && n.requested.Swap(false) }

// Explain translates an error of the store or the replica for clients.
func (n *Node) Explain(err error) error {
	switch {
	case errors.Is(err, store.ErrDead):
		return fmt.Errorf("%w: %w", ErrStorage, err)
	case errors.Is(err, replica.ErrTooLarge):
		return fmt.Errorf("%w: %w", topic.ErrTooLarge, err)
	case errors.Is(err, replica.ErrStopped):
		if h := n.Store.Health(); h.State == store.Dead {
			return fmt.Errorf("%w: %w", ErrStorage, h.Err)
		}
	}
	return err
}

// RunInBackground runs a function that may wait for a disk, outside the loop.
func (n *Node) RunInBackground(fn func()) { n.background.run(fn) }

// NewUUID draws a random uuid.
func (n *Node) NewUUID() ([16]byte, error) {
	n.randMu.Lock()
	defer n.randMu.Unlock()
	return NewUUID(n.Rand)
}

// NewUUID draws a random uuid from a source.
func NewUUID(random io.Reader) ([16]byte, error) {
	id, err := uuid.NewRandomFromReader(random)
	if err != nil {
		return id, fmt.Errorf("generating a uuid: %w", err)
	}
	return id, nil
}

// Random fills dst with random bytes.
func (n *Node) Random(dst []byte) error {
	n.randMu.Lock()
	defer n.randMu.Unlock()
	if _, err := io.ReadFull(n.Rand, dst); err != nil {
		return fmt.Errorf("drawing random bytes: %w", err)
	}
	return nil
}
