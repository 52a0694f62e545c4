package sharegroups

import (
	"fmt"
	"sync"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/lease"
)

// component holds the shares of one shard. A share is the state of one share group in one
// partition.
type component struct {
	*Options
	shard *shard.Shard

	// mu guards the remaining fields. Only the shard's loop changes the state, so it reads
	// without mu; other goroutines reach the state only through handles.
	mu    sync.Mutex
	state *lease.Shares
	// handles has one handle per share while this node leads, and is empty otherwise.
	handles map[lease.ShareKey]*handle
	leads   bool
}

// Kinds implements shard.Component.
func (c *component) Kinds() []shard.Kind { return []shard.Kind{shard.KindShare} }

// Apply implements shard.Component. The result is a lease.ShareResult.
func (c *component) Apply(e *replica.Entry, _ shard.Kind, payload []byte, _ int, local *shard.Command) error {
	cmd, err := lease.DecodeShareCommand(payload)
	if err != nil {
		return fmt.Errorf("%w: %w", shard.ErrBody, err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	r := c.state.Apply(e.Now, cmd, c.changed)
	if local != nil {
		local.Result, local.Err = r, r.Err
	}
	return nil
}

// changed lets the leader act on a share that was created, changed or dropped. mu is held.
func (c *component) changed(x *lease.Share) {
	if !c.leads {
		return
	}
	if c.state.Lookup(x.Key()) != x {
		c.retire(x)
		return
	}
	h := c.handles[x.Key()]
	if h == nil {
		h = newHandle(c, x)
		c.handles[x.Key()] = h
	}
	h.offer()
	h.sendLetters()
}

// retire invalidates a share's handle, and wakes its waiting fetches so that they notice. mu is
// held.
func (c *component) retire(x *lease.Share) {
	if h := c.handles[x.Key()]; h != nil {
		delete(c.handles, x.Key())
		h.share = nil
		h.offer()
	}
}

// handle returns the handle of a share. ErrNotLeader, lease.ErrUnknownShare.
func (c *component) handle(group string, p *shard.Partition) (*handle, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	h := c.handles[lease.ShareKey{Group: group, Partition: p.ID()}]
	switch {
	case !c.leads:
		return nil, replica.ErrNotLeader
	case h == nil:
		return nil, lease.ErrUnknownShare
	}
	return h, nil
}

// Tick implements shard.Component.
func (c *component) Tick(e *replica.Entry) {
	if at, ok := c.state.NextDeadline(); ok && at <= e.Now {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.state.Tick(e.Now, c.changed)
	}
}

// RewindTime implements shard.Component.
func (c *component) RewindTime(e *replica.Entry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.state.RewindTime(e.Now, e.Rewound)
}

// NextDeadline implements shard.Component.
func (c *component) NextDeadline() (record.LogTime, bool) { return c.state.NextDeadline() }

// Forget implements shard.Forgetter.
func (c *component) Forget(p record.PartitionID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.state.DropPartition(p, c.changed)
}

// LeaderChanged implements shard.Component. Clients acknowledge a record only at the node that
// delivered it, so a new leader releases all locks before it grants any.
func (c *component) LeaderChanged(self bool, _ record.NodeID, _ record.Term) {
	c.resign()
	if !self {
		return
	}
	all := c.state.All()
	for _, x := range all {
		if x.Locked() > 0 {
			c.release(x.ID(), "", func(error) {}) // if this fails, the locks time out
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.leads = true
	for _, x := range all {
		c.changed(x)
	}
}

// release releases a member's locks, or all locks of the share if the member id is "".
func (c *component) release(id lease.ShareID, member string, done func(error)) {
	cmd := lease.ReleaseLocks{Share: id, Member: member}
	c.shard.ProposeOwn(shard.KindShare, cmd.AppendTo(nil), func(_ any, err error) { done(err) })
}

// resign discards the leader-only state.
func (c *component) resign() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.leads {
		for _, x := range c.state.All() {
			c.retire(x)
		}
	}
	c.leads = false
}

// Reset implements shard.Component.
func (c *component) Reset() {
	c.resign()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.state = lease.NewShares(c.bounds, c.removedEnd)
}

// bounds is the shard's lease.Bounds.
func (c *component) bounds(id record.PartitionID) (start, end record.Offset, ok bool) {
	p := c.shard.Partition(id)
	if p == nil {
		return 0, 0, false
	}
	return p.LastReplica().State().LogStart(), p.LastReplica().State().HighWatermark(), true
}

// removedEnd returns topic.Partition.RemovedEnd, or 0 if the shard has no such partition.
func (c *component) removedEnd(id record.PartitionID) record.Offset {
	if p := c.shard.Partition(id); p != nil {
		return p.LastReplica().State().RemovedEnd()
	}
	return 0
}

// Sections implements shard.Component.
func (c *component) Sections(add func(shard.Kind, shard.Section)) { add(shard.KindShare, c.state) }

// StartAccounting implements shard.Accountant.
func (c *component) StartAccounting() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.state.StartAccounting()
}

// AddAccounts implements shard.Accountant.
func (c *component) AddAccounts(now record.LogTime, id record.PartitionID, a *shard.Accounts) {
	for _, x := range c.state.OfPartition(id) {
		if account, ok := c.state.Account(now, x); ok {
			a.Shares = append(a.Shares, shard.ShareAccount{Group: x.Key().Group, Account: account})
		}
	}
}
