package mqttstore

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/broker/items"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/item"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// Errors.
var (
	ErrTakenOver        = errors.New("another connection has taken over the MQTT session")
	ErrDeleted          = errors.New("an operator has deleted the MQTT session")
	ErrUnknownSession   = errors.New("no such MQTT session")
	ErrSessionTooLarge  = errors.New("the MQTT session's client id, will or state is too large")
	ErrRetainedTooLarge = errors.New("a retained message may have at most 4 MiB, or 400 KiB until the upgrade is finished")
)

// Sessions are spread over the shards by client id. A tenant's retained messages share one shard, so that a
// subscription takes one query. The tables of other protocols start with those protocols' names.
const (
	sessionTable  = item.SortedPrefix + "mqtt sessions"
	retainedTable = item.SortedPrefix + "mqtt retained"
)

// Store is one node's access to the sessions and retained messages.
type Store struct {
	node        *shard.Node
	meta        *metadata.Metadata
	definitions metadata.Hooks
	items       *items.Items
	links       atomicptr.Pointer[shard.Links]
	rights      atomicptr.Pointer[Rights]
	wills       wills
	sweep       sweep
	// unverified is set while this node may have missed an eviction, and skipped if only a connection with
	// Session.unverified may have.
	unverified, skipped, verifying atomic.Bool

	mu         sync.Mutex
	lastNumber uint64              // of the latest owner or eviction
	owners     map[uint64]*Session // this node's, by number
	connected  map[item.Key]*Session
	evictions  map[uint64]*eviction // unanswered, by number
	// withholding has the connections with a Session.withheld, and the rights with which that will was last checked.
	withholding map[*Session]*access.Snapshot
	// retaining has an entry for each topic with a write in flight: the next write, or nil.
	retaining map[item.Key]*retainedWrite
}

// Hooks is the store's API for package broker.
type Hooks struct{ store *Store }

// New returns the store of a node whose shards are not open yet.
func New(n *shard.Node, meta *metadata.Metadata, definitions metadata.Hooks, all *items.Items) (*Store, Hooks) {
	x := &Store{
		node: n, meta: meta, definitions: definitions, items: all,
		owners: map[uint64]*Session{}, connected: map[item.Key]*Session{}, evictions: map[uint64]*eviction{},
		withholding: map[*Session]*access.Snapshot{}, retaining: map[item.Key]*retainedWrite{},
	}
	x.wills.slots.limit = maxWills
	x.sweep.led = map[record.ShardID]*ledShard{}
	all.Watch(sessionTable, x.sweep.written)
	n.RegisterQuery(func() shard.Query { return &pageQuery{store: x} })
	return x, Hooks{x}
}

func sessionKey(tenant, clientID string) item.Key {
	return item.Key{Tenant: shard.TenantKey(tenant), Table: sessionTable, Name: clientID}
}

func (x *Store) now() int64 { return x.node.Clock.Now().UnixMilli() }

// checkWrite returns why nothing may be stored in a tenant, or nil.
func (x *Store) checkWrite(tenant string) error {
	switch name := route.TenantName(tenant); {
	case x.node.Closed():
		return replica.ErrStopped
	case !x.meta.Tenant(name):
		return fmt.Errorf("%w: '%s'", route.ErrUnknownTenant, name)
	}
	return nil
}

// Stats are one node's figures. Their sums over all nodes describe the cluster.
type Stats struct {
	// Sessions, Retained and WaitingWills count in the shards that this node leads.
	Sessions, Retained, WaitingWills int
	// Wills counts the wills that this node has published, or seen refused, since it started.
	Wills int64
}

// Stats returns this node's figures.
func (x *Store) Stats() Stats {
	s := Stats{Wills: x.wills.published.Load(), WaitingWills: x.sweep.waitingWills()}
	for _, id := range x.node.Shards() {
		if x.node.Shard(id).Leads() {
			s.Sessions += x.items.CountLocal(id, sessionTable)
			s.Retained += x.items.CountLocal(id, retainedTable)
		}
	}
	return s
}
