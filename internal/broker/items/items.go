// Package items holds the named values (package state/item) of a node's shards.
package items

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/item"
)

// The tables that a mirror copies. Redis strings and sorted sets are spread over the shards. The rows of a DynamoDB table are
// in a table whose name starts with DynamoDBTable and a slash.
const (
	RedisTable    = "redis"
	DynamoDBTable = "dynamodb"
)

// Items stores values by name: Redis strings and sorted sets, and DynamoDB items. All methods may be called from
// any goroutine. A read blocks, and can fail as shard.Node.Query does, only if a shard is remote.
type Items struct {
	node *shard.Node
	// growing is the number of bytes that the writes in flight will add to the items.
	growing atomic.Int64
	mirrors atomicptr.Pointer[Mirrors]
	watcher watcher
}

// New returns the items of a node, and the constructor of each shard's
// component.
func New(n *shard.Node) (*Items, func(*shard.Shard) shard.Component) {
	x := &Items{node: n}
	x.registerQueries()
	return x, func(s *shard.Shard) shard.Component {
		return &component{state: item.New(), shard: s, watcher: &x.watcher}
	}
}

// home returns the shard of an item. A table's items share one shard, unless spread is true:
// then each item's name determines its shard.
func (x *Items) home(k item.Key, spread bool) record.ShardID {
	place := k.Tenant + "\x00" + k.Table
	if spread {
		place += "\x00" + k.Name
	}
	return x.node.Home(place)
}

// ItemShard returns the shard of an item. spread must be the value passed to PutItem.
func (x *Items) ItemShard(k item.Key, spread bool) record.ShardID { return x.home(k, spread) }

// Item returns an item, nil if there is none or it has expired. spread must be the value passed
// to PutItem.
func (x *Items) Item(k item.Key, spread bool) (*item.Item, error) {
	home := x.home(k, spread)
	if x.isLocal(home) {
		if i := x.component(home).get(k, x.now()); x.isLocal(home) { // the replica may have gone meanwhile
			return i, nil
		}
	}
	q := &itemQuery{items: x, key: k}
	err := x.node.AwaitQuery(home, q, shard.Recent)
	return q.found, err
}

// FreshItem is Item without blocking, and sees every acknowledged write. done runs on any goroutine, and must not
// block. Errors: those of shard.Node.Query.
func (x *Items) FreshItem(k item.Key, spread bool, done func(*item.Item, error)) {
	q := &itemQuery{items: x, key: k}
	x.node.Query(x.home(k, spread), q, shard.Fresh, func(err error) { done(q.found, err) })
}

func (c *component) get(k item.Key, now record.LogTime) *item.Item {
	c.mu.RLock()
	defer c.mu.RUnlock()
	if i := c.state.Get(k); i.Live(now) {
		return i
	}
	return nil
}

// isLocal reports whether this node has a replica of an item's shard.
func (x *Items) isLocal(home record.ShardID) bool {
	s := x.node.Shard(home)
	return s != nil && !s.Remote()
}

func (x *Items) now() record.LogTime { return record.LogTime(x.node.Clock.Now().UnixMilli()) }

func (x *Items) component(id record.ShardID) *component {
	return x.node.Shard(id).Component(shard.KindItem).(*component)
}

// PutItem writes or deletes an item if it still has the version that the command names,
// and passes done the resulting item, nil if it was deleted. With spread the table's
// items are distributed over the shards by name; otherwise they share one. Errors:
// item.ErrChanged, item.ErrTooMany, ErrNotLeader, ErrBusy, those of Mirrors.ItemRefusal; and for
// a write that creates or grows an item ErrFull, ErrMemoryLow, ErrDiskFull. A write that loses
// its key to WithClaim fails with item.ErrWrongType or item.ErrClaimed.
//
// If the write is held up and the client has gone, the write fails with ErrUnavailable. That error
// also replaces item.ErrChanged, so that the caller does not repeat the write on top of a later one.
func (x *Items) PutItem(client shard.Client, c *item.Put, spread bool, done func(*item.Item, error)) {
	if c.ReplacesCopy() {
		x.unlessMirrored(c.Key, spread, done, func() { x.admit(client, c, spread, done) })
	} else {
		x.admit(client, c, spread, done)
	}
}

// admit is PutItem for a caller that may change the item.
func (x *Items) admit(client shard.Client, c *item.Put, spread bool, done func(*item.Item, error)) {
	home, began := x.home(c.Key, spread), x.node.Clock.Mono()
	put := admittedPut{client: client, home: home, command: c, began: began, done: done}
	switch {
	case c.Delete:
		x.put(put, nil)
	case x.isLocal(home):
		var err error
		put.growth, err = x.reserve(home, c.Key, item.SizeOf(c.Key, c.Value))
		x.put(put, err)
	default:
		x.putIfLeaderHasRoom(put)
	}
}

// admittedPut is the state of PutItem. growth is what it has reserved.
type admittedPut struct {
	client  shard.Client
	home    record.ShardID
	command *item.Put
	began   time.Duration
	growth  int64
	done    func(*item.Item, error)
}

// put proposes a write, unless it is refused.
func (x *Items) put(p admittedPut, refusal error) {
	if refusal != nil {
		p.done(nil, refusal)
		return
	}
	x.propose(p.client, p.home, p.command, func(i *item.Item, err error) {
		x.growing.Add(-p.growth)
		if errors.Is(err, item.ErrChanged) && x.node.Abandoned(p.client, p.began) {
			err = shard.UnavailableError(false)
		}
		p.done(i, err)
	})
}

func (x *Items) propose(client shard.Client, home record.ShardID, c *item.Put, done func(*item.Item, error)) {
	if home == record.MetadataShard { // this node does not have the catalog yet
		done(nil, replica.ErrNotLeader)
		return
	}
	x.submit(&proposal{
		client:  client,
		home:    home,
		key:     c.Key,
		command: c.AppendTo(nil),
		began:   x.node.Clock.Mono(),
		done: func(r any, err error) {
			i, _ := r.(*item.Item)
			done(i, err)
		},
	})
}

// Table returns a snapshot of a table's items, in no order. They must share one shard.
func (x *Items) Table(tenant, table string) ([]Named, error) {
	q, err := x.askTable(tableID{tenant, table}, true)
	return q.found, err
}

// ListTable is Table without blocking. done and the errors are as for shard.Node.Query.
func (x *Items) ListTable(tenant, table string, done func([]Named, error)) {
	q := &tableQuery{items: x, table: tableID{tenant, table}, list: true}
	x.node.Query(x.home(item.Key{Tenant: tenant, Table: table}, false), q, shard.Recent, func(err error) { done(q.found, err) })
}

// LocalItems returns the items that this node's replica of a shard has in the tables of the given
// name, in all tenants. It returns none for a remote shard.
func (x *Items) LocalItems(id record.ShardID, table string) map[item.Key]*item.Item {
	found, c, now := map[item.Key]*item.Item{}, x.component(id), x.now()
	c.mu.RLock()
	defer c.mu.RUnlock()
	c.state.EachIn(func(name string) bool { return name == table }, func(k item.Key, i *item.Item) {
		if i.Live(now) {
			found[k] = i
		}
	})
	return found
}

func (x *Items) askTable(t tableID, list bool) (*tableQuery, error) {
	q := &tableQuery{items: x, table: t, list: list}
	return q, x.node.AwaitQuery(x.home(item.Key{Tenant: t.tenant, Table: t.name}, false), q, shard.Recent)
}

// CountItems returns how many items a table has in all shards, at a cost that does not depend
// on their number. An expired item may still be counted for expiryGrace.
func (x *Items) CountItems(tenant, table string) (n int, err error) {
	replies, err := awaitEach(x.node, x.node.Shards(), func() *tableQuery { return &tableQuery{items: x, table: tableID{tenant, table}} })
	for _, q := range replies {
		n += q.count
	}
	return n, err
}

// component holds the items of one shard. Only the shard's loop changes the state, under mu.
type component struct {
	shard   *shard.Shard
	watcher *watcher

	mu        sync.RWMutex
	state     *item.State
	holdUntil record.LogTime // nothing expires before this time
	indexes   map[tableID]map[string]*index
}

// Kinds implements shard.Component.
func (c *component) Kinds() []shard.Kind { return []shard.Kind{shard.KindItem} }

// Apply implements shard.Component.
func (c *component) Apply(e *replica.Entry, _ shard.Kind, payload []byte, _ int, local *shard.Command) error {
	if item.IsSetCommand(payload) {
		return c.applySet(e.Now, payload, local)
	}
	if item.IsClaim(payload) {
		return c.applyClaim(e.Now, payload, local)
	}
	if item.IsAddition(payload) {
		return c.applyAddition(e.Now, payload, local)
	}
	if item.IsEndHold(payload) {
		return c.applyEndHold(e.Now, payload)
	}
	cmd, err := item.DecodePut(payload)
	if err != nil {
		return fmt.Errorf("%w: %w", shard.ErrBody, err)
	}
	c.mu.Lock()
	i, err := c.state.Apply(e.Now, cmd)
	c.markStale(cmd.Key)
	c.mu.Unlock()
	if w := c.watcher; err == nil && w.written != nil && cmd.Table == w.table {
		w.written(c.shard.ID(), cmd.Key, i)
	}
	if local != nil {
		local.Result, local.Err = i, err
	}
	return nil
}

// Tick implements shard.Component.
func (c *component) Tick(e *replica.Entry) {
	if e.Hold {
		c.holdUntil = e.Now + expiryGrace
		return
	}
	if at, ok := c.state.NextDeadline(); ok && at <= e.Now {
		c.mu.Lock()
		c.state.Tick(e.Now)
		c.mu.Unlock()
	}
}

// RewindTime implements shard.Component. Items expire at dates that clients have chosen.
func (c *component) RewindTime(*replica.Entry) { c.holdUntil = 0 }

// NextDeadline implements shard.Component. Reads skip expired items, so their
// removal can wait.
func (c *component) NextDeadline() (record.LogTime, bool) {
	at, ok := c.state.NextDeadline()
	return max(at+expiryGrace, c.holdUntil), ok
}

// expiryGrace is how long, in ms, an expired item may stay stored.
const expiryGrace = 1000

// LeaderChanged implements shard.Component.
func (c *component) LeaderChanged(bool, record.NodeID, record.Term) {}

// Reset implements shard.Component.
func (c *component) Reset() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.state, c.indexes = item.New(), nil
}

// Sections implements shard.Component.
func (c *component) Sections(add func(shard.Kind, shard.Section)) {
	add(shard.KindItem, lockedSection{c})
}

// lockedSection restores the state under the lock.
type lockedSection struct{ *component }

// Freeze implements shard.Section.
func (r lockedSection) Freeze() { r.state.Freeze() }

// EncodePages implements shard.Section.
func (r lockedSection) EncodePages(emit func(key, value []byte), more func() bool) bool {
	return r.state.EncodePages(emit, more)
}

// RestorePage implements shard.Section.
func (r lockedSection) RestorePage(key, value []byte) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.indexes = nil // a lookup may have indexed a partly restored state
	return r.state.RestorePage(key, value)
}

// Restored implements shard.Section.
func (r lockedSection) Restored() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.state.Restored()
}
