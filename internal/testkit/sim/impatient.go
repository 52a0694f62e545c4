package sim

import (
	"strconv"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/item"
)

// unnoticedDelay bounds how long after its client's disconnect a command can still reach the
// leader: the sender and the connection may each hold it for shard.AbandonDelay.
const unnoticedDelay = 2*shard.AbandonDelay + 100*time.Millisecond

// impatientClient sets new keys at random nodes, with timeouts from 300 ms. After a timeout or
// an error it disconnects, and deletes the key at any node. If the deletion finds no key, the
// abandoned write must never create one.
type impatientClient struct {
	w       *world
	keys    int
	deleted []item.Key
	ending  bool
}

// clientConnection is the connection of one request.
type clientConnection struct{ closed bool }

// Gone implements shard.Client.
func (c *clientConnection) Gone() bool { return c.closed }

func (c *impatientClient) begin()  { c.set() }
func (c *impatientClient) finish() { c.ending = true }

func (c *impatientClient) busy() string {
	c.check()
	return ""
}

// put sends a write to a random node, which admits it as the protocols do.
func (c *impatientClient) put(put *item.Put, then func(error)) {
	w, conn := c.w, &clientConnection{}
	w.ask(w.servingNode(), 300*time.Millisecond+upTo(w.clients, time.Second), func(b *broker.Broker, reply func(func())) {
		if b.Items.ItemShard(put.Key, true) == record.MetadataShard || b.Metadata.Delayed() && conn.Gone() {
			return
		}
		b.Items.PutItem(conn, put, true, func(_ *item.Item, err error) { reply(func() { then(err) }) })
	}, func() {
		conn.closed = true
		then(broker.ErrUnknownFate)
	})
}

func (c *impatientClient) set() {
	if c.ending {
		return
	}
	c.keys++
	key := item.Key{Table: "impatient", Name: strconv.Itoa(c.keys)}
	c.put(&item.Put{Key: key, Value: []byte{1}}, func(err error) {
		if err != nil {
			c.w.after(unnoticedDelay, func() { c.delete(key) })
		}
		c.w.after(around(c.w.clients, time.Second), c.set)
	})
}

func (c *impatientClient) delete(key item.Key) {
	c.put(&item.Put{Key: key, Delete: true}, func(err error) {
		switch {
		case err == nil:
			c.w.note("key %s is deleted after its write was abandoned", key.Name)
			c.deleted = append(c.deleted, key)
		case !is(err, item.ErrChanged) && !c.ending:
			c.w.after(100*time.Millisecond, func() { c.delete(key) })
		}
	})
}

// check fails the run if a node has one of the deleted keys.
func (c *impatientClient) check() {
	for _, n := range c.w.nodes {
		for _, key := range c.deleted {
			if n.down {
				continue
			}
			if g := n.broker.Items.ItemShard(key, true); g == record.MetadataShard || n.broker.Remote(g) {
				continue
			}
			if i, _ := n.broker.Items.Item(key, true); i != nil {
				c.w.fail("node %d has key %s: its abandoned write took effect after the key was deleted", n.id, key.Name)
			}
		}
	}
}
