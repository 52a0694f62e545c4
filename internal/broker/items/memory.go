package items

import (
	"errors"
	"fmt"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/item"
)

// Items stay in memory until they are deleted, so a memory alarm caused by items would never
// clear. They are therefore limited to a fraction of the memory. The limit is checked before a
// write is proposed, because it differs between nodes and Apply must be deterministic. A write
// that does not grow its item is always accepted, so that a node over the limit can get below
// it.

// ErrFull refuses a write that would take the items of a node over their limit.
var ErrFull = errors.New("the memory for Redis values, DynamoDB items and MQTT state is used up")

// ItemMemory returns the bytes that the items of this node's replicas take, with item.Overhead for each, and their
// limit, 0 if there is none.
func (x *Items) ItemMemory() (used, limit int64) {
	for _, id := range x.node.Shards() {
		c := x.component(id)
		c.mu.RLock()
		used += c.state.Bytes()
		c.mu.RUnlock()
	}
	return used, int64(x.node.MemoryLimit() / memoryDivisor)
}

// fullError is ErrFull with its numbers, in bytes.
type fullError struct{ used, limit int64 }

func (e *fullError) Unwrap() error { return ErrFull }

func (e *fullError) Error() string {
	return fmt.Sprintf("%v: they take %d of %d bytes; delete some, or raise memory.refuse-above", ErrFull, e.used, e.limit)
}

// putIfLeaderHasRoom is PutItem for a remote shard. The item takes no memory here, so the shard's
// leader judges it, and nothing is reserved.
func (x *Items) putIfLeaderHasRoom(p admittedPut) {
	x.askForRoom(p.home, p.command.Key, item.SizeOf(p.command.Key, p.command.Value), func(err error) {
		if err == nil && x.node.Abandoned(p.client, p.began) {
			err = shard.UnavailableError(false)
		}
		x.put(p, err)
	})
}

// askForRoom passes done the error that reserve returns on the leader of a remote shard.
func (x *Items) askForRoom(home record.ShardID, k item.Key, size int64, done func(error)) {
	q := &roomQuery{items: x, key: k, size: size}
	x.node.Query(home, q, shard.Recent, func(err error) {
		if err == nil && q.full != nil {
			err = q.full
		}
		done(err)
	})
}

// reserve adds the growth in bytes of an item that gets the given size to x.growing and returns it, or
// an error if the write is refused. The caller subtracts the growth when the write is answered.
func (x *Items) reserve(home record.ShardID, k item.Key, size int64) (int64, error) {
	growth, c := size, x.component(home)
	c.mu.RLock()
	if was := c.state.Get(k); was != nil {
		growth -= was.Size(k)
	}
	c.mu.RUnlock()
	if growth <= 0 {
		return 0, nil
	}
	if err := x.node.Alarm(); err != nil {
		return 0, err
	}
	growing := x.growing.Add(growth) // before ItemMemory, so that no concurrent write is missed
	if used, limit := x.ItemMemory(); limit > 0 && used+growing > limit {
		x.growing.Add(-growth)
		return 0, &fullError{used, limit}
	}
	return growth, nil
}

// ForceItem is PutItem without the checks of limits and alarms. It is for the few bytes that
// the server itself writes in order to delete: a lock, or the mark on a table that is being
// emptied.
func (x *Items) ForceItem(client shard.Client, c *item.Put, spread bool, done func(*item.Item, error)) {
	propose := func() { x.propose(client, x.home(c.Key, spread), c, done) }
	if c.ReplacesCopy() {
		x.unlessMirrored(c.Key, spread, done, propose)
	} else {
		propose()
	}
}
