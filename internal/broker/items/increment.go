package items

import (
	"fmt"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/item"
)

// Increment adds to the number in an item that is spread by name, and passes done the item once it is durable. was
// is the item as the caller last read it, or nil. done runs on any goroutine, and must not block.
//
// Errors: those of item.State.ApplyAddition and PutItem. Other clients' increments cause
// none of them. After item.ErrChanged the item has become a mirror's copy: read it again, and retry.
func (x *Items) Increment(client shard.Client, c item.Addition, was *item.Item, done func(*item.Item, error)) {
	home, began := x.home(c.Key, true), x.node.Clock.Mono()
	likely, err := c.AsPut(was)
	if err == nil {
		err = x.MirrorRefusal(was)
	}
	if err == nil && home == record.MetadataShard { // this node does not have the catalog yet
		err = replica.ErrNotLeader
	}
	if err != nil {
		done(nil, err)
		return
	}
	if was != nil {
		c.Promoted = was.Mirror
	}
	reserved := func(growth int64, err error) {
		finish := func(r any, err error) {
			x.growing.Add(-growth)
			i, _ := r.(*item.Item)
			done(i, err)
		}
		x.submitReserved(&proposal{client: client, home: home, key: c.Key, command: c.AppendTo(nil), began: began, done: finish}, err)
	}
	switch size := item.SizeOf(c.Key, likely.Value); {
	case was != nil && size <= was.Size(c.Key):
		reserved(0, nil)
	case x.isLocal(home):
		reserved(x.reserve(home, c.Key, size))
	default:
		x.askForRoom(home, c.Key, size, func(err error) { reserved(0, err) })
	}
}

// applyAddition is Apply for an item.Addition.
func (c *component) applyAddition(now record.LogTime, payload []byte, local *shard.Command) error {
	cmd, err := item.DecodeAddition(payload)
	if err != nil {
		return fmt.Errorf("%w: %w", shard.ErrBody, err)
	}
	c.mu.Lock()
	i, err := c.state.ApplyAddition(now, cmd)
	c.markStale(cmd.Key)
	c.mu.Unlock()
	if local != nil {
		local.Result, local.Err = i, err
	}
	return nil
}
