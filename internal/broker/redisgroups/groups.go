package redisgroups

import (
	"fmt"
	"sync"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/redisstream"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// Groups holds the Redis consumer groups of a node's shards. All methods may be called from
// any goroutine.
type Groups struct {
	node *shard.Node
	keys Keys

	mu     sync.RWMutex
	groups map[key]*Group
	// expiries has the streams of local replicas that have a lifetime.
	expiries map[record.PartitionID]record.LogTime
	// sweepAt is the size of groups from which sweep has work to do.
	sweepAt int
}

type key struct {
	partition record.PartitionID
	name      string
}

// New returns the groups of a node, and the constructor of each shard's component.
func New(n *shard.Node, keys Keys) (*Groups, func(*shard.Shard) shard.Component) {
	x := &Groups{node: n, keys: keys, groups: map[key]*Group{}, expiries: map[record.PartitionID]record.LogTime{}}
	n.RegisterQuery(func() shard.Query { return new(inspectQuery) })
	n.RegisterQuery(func() shard.Query { return new(streamsQuery) })
	return x, func(s *shard.Shard) shard.Component {
		return &component{x: x, shard: s, state: redisstream.New(), expiredAt: map[record.PartitionID]topic.TrashCount{}}
	}
}

// Group returns a group of a partition, nil if there is none of this name. For a remote partition it
// knows only the groups that Find has returned, and they may have been deleted.
func (x *Groups) Group(p *shard.Partition, name []byte) *Group {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return x.groups[key{p.ID(), string(name)}]
}

func (x *Groups) lookup(k key) *Group {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return x.groups[k]
}

// component holds the groups of one shard. It belongs to the shard's loop.
type component struct {
	x         *Groups
	shard     *shard.Shard
	state     *redisstream.State
	log       partitionLog   // see logOf
	trimLog   entryLog       // see trimLogOf
	holdUntil record.LogTime // nothing expires before this time
	// startingCount is set while this node proposes redisstream.CountLosses.
	startingCount bool
	// expiredAt has each topic's TrashCount at the time when its TTL passed; see expiryCancelled.
	expiredAt map[record.PartitionID]topic.TrashCount
}

// Kinds implements shard.Component.
func (c *component) Kinds() []shard.Kind { return []shard.Kind{shard.KindRedisStream} }

// Apply implements shard.Component.
func (c *component) Apply(e *replica.Entry, _ shard.Kind, payload []byte, _ int, local *shard.Command) error {
	cmd, err := redisstream.DecodeCommand(payload)
	if err != nil {
		return fmt.Errorf("%w: %w", shard.ErrBody, err)
	}
	switch cmd.(type) {
	case *redisstream.CountMissed, *redisstream.CountLosses: // they concern the whole shard
		_, err = c.state.Apply(e.Now, nil, cmd)
		return err
	}
	in := cmd.Of()
	p := c.shard.Partition(in.Partition)
	var result any
	switch _, trims := cmd.(*redisstream.Shorten); {
	case p == nil || p.LastReplica().State().Deleted():
		err = redisstream.ErrUnknown
	case p.LastReplica().State().Refusal() != nil: // a mirror's groups are read-only too, as at a Redis replica
		err = p.LastReplica().State().Refusal()
	case trims && !trimmable(p):
		err = fmt.Errorf("%w: the topic is only compacted", topic.ErrNotDeletable)
	case trims:
		result, err = c.state.Apply(e.Now, c.trimLogOf(e.Now, p), cmd)
	default:
		result, err = c.state.Apply(e.Now, c.logOf(e.Now, p), cmd)
	}
	if local != nil {
		local.Result, local.Err = result, err
	}
	if err == nil && !c.shard.Remote() {
		c.publishChange(p, cmd)
	}
	return nil
}

// publishChange updates a group's handle after a command.
func (c *component) publishChange(p *shard.Partition, cmd redisstream.Command) {
	switch x := cmd.(type) {
	case *redisstream.Expire:
		if st := c.state.Stream(p.ID()); !st.Expired {
			c.x.publishExpiry(p.ID(), st.Expires)
		}
	case *redisstream.Destroy:
		c.unpublish(key{x.Partition, x.Group})
	case *redisstream.Read:
		c.publish(p, x.Group)
	case *redisstream.Create:
		h := c.publish(p, x.Group)
		h.distributor.failed.Store(true)
		h.drained.Store(int64(atomicptr.Load(&h.position).Next))
	case *redisstream.Join:
		if x.Leave {
			c.publish(p, x.Group).forgetPolls(x.Consumer)
		}
	case *redisstream.Claim:
		if h := c.publish(p, x.Group); x.Idle > 0 {
			h.waiters.wakeAll() // wake the consumers that wait to reclaim
		}
	case *redisstream.Release:
		c.publish(p, x.Group).waiters.wakeAll()
	}
}

// publish brings the handle of a group up to date, and returns it.
func (c *component) publish(p *shard.Partition, name string) *Group {
	g, k := c.state.Group(p.ID(), name), key{p.ID(), name}
	h := c.x.lookup(k)
	if h == nil {
		h = newGroup(c, p, name)
		c.x.mu.Lock()
		c.x.groups[k] = h
		c.x.mu.Unlock()
	}
	at := g.Position()
	if was := atomicptr.Load(&h.position); was == nil || *was != at {
		atomicptr.Store(&h.position, &at)
	}
	return h
}

// unpublish removes the handle of a deleted group and wakes its waiters.
func (c *component) unpublish(k key) {
	c.x.mu.Lock()
	h := c.x.groups[k]
	delete(c.x.groups, k)
	c.x.mu.Unlock()
	if h != nil {
		h.end()
	}
}

// Forget implements shard.Forgetter.
func (c *component) Forget(id record.PartitionID) {
	for _, g := range c.state.Groups(id) {
		c.unpublish(key{id, g.Name()})
	}
	c.state.Drop(id)
	c.x.publishExpiry(id, 0)
	delete(c.expiredAt, id)
}

// TrashChanged implements shard.TrashWatcher. The groups of a stream in the trash keep their state, and have no handles.
func (c *component) TrashChanged(p *shard.Partition) {
	for _, g := range c.state.Groups(p.ID()) {
		if p.LastReplica().State().Trashed() {
			c.unpublish(key{p.ID(), g.Name()})
		} else if !c.shard.Remote() {
			c.publish(p, g.Name())
		}
	}
}

// longOverdue reports whether a key's date passed so long ago that it is taken for a long TTL which a wrong clock has cut short.
func (c *component) longOverdue(now record.LogTime) bool {
	at, ok := c.state.NextDeadline()
	return ok && now-at > replica.ShortTTL
}

// Tick implements shard.Component. A later tick retries a deletion that fails.
func (c *component) Tick(e *replica.Entry) {
	c.startCounting()
	if e.Hold && (!e.ShortTTLs || c.longOverdue(e.Now)) {
		c.holdUntil = e.Now + holdDelay
		return
	}
	for _, due := range c.state.Tick(e.Now) {
		c.expire(due)
	}
}

// startCounting has the groups count missed entries. After a failure the next entry tries again.
func (c *component) startCounting() {
	if c.startingCount || !c.shard.Leads() || !c.state.NeedsCountLosses() {
		return
	}
	c.startingCount = true
	c.shard.ProposeOwn(shard.KindRedisStream, new(redisstream.CountLosses).AppendTo(nil), func(any, error) {
		c.shard.Post(func() { c.startingCount = false })
	})
}

// holdDelay is how long, in ms, expiry is postponed by an entry with Hold set.
const holdDelay = 1000

// RewindTime implements shard.Component.
func (c *component) RewindTime(e *replica.Entry) {
	c.holdUntil = 0
	c.state.RewindTime(e.Now)
	for _, h := range c.handles() {
		h.waiters.wakeAll() // consumers that wait to reclaim have computed their wait by the old time
	}
}

// NextDeadline implements shard.Component.
func (c *component) NextDeadline() (record.LogTime, bool) {
	at, ok := c.state.NextDeadline()
	return max(at, c.holdUntil), ok
}

// LeaderChanged implements shard.Component. Deliveries in flight have failed,
// and waiting consumers are woken to find the new leader.
func (c *component) LeaderChanged(bool, record.NodeID, record.Term) {
	for _, h := range c.handles() {
		h.waiters.wakeAll()
	}
}

// handles returns the handles of the shard's groups.
func (c *component) handles() (list []*Group) {
	c.x.mu.RLock()
	defer c.x.mu.RUnlock()
	for id, g := range c.state.All {
		if h := c.x.groups[key{id, g.Name()}]; h != nil {
			list = append(list, h)
		}
	}
	return list
}

// Reset implements shard.Component.
func (c *component) Reset() {
	if !c.shard.Remote() { // otherwise the handles follow the leader
		for id, g := range c.state.All {
			c.unpublish(key{id, g.Name()})
		}
	}
	for id := range c.state.Expiries {
		c.x.publishExpiry(id, 0)
	}
	c.state = redisstream.New()
	clear(c.expiredAt)
}

// Sections implements shard.Component.
func (c *component) Sections(add func(shard.Kind, shard.Section)) {
	add(shard.KindRedisStream, section{c.state, c})
}

// section publishes the handles of a checkpoint's groups when it is restored.
type section struct {
	*redisstream.State
	c *component
}

// Restored implements shard.Section.
func (r section) Restored() error {
	if err := r.State.Restored(); err != nil {
		return err
	}
	if !r.c.shard.Remote() {
		r.c.publishAll()
	}
	return nil
}

func (c *component) publishAll() {
	for id, g := range c.state.All {
		c.publish(c.x.node.Handle(id, c.shard), g.Name())
	}
	for id, at := range c.state.Expiries {
		c.x.publishExpiry(id, at)
	}
}
