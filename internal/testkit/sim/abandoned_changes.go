package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
)

// heldChanges is one round of abandonChanges: a purge, a deletion and an offset reset that are sent
// to a follower while it cannot reach the leaders.
type heldChanges struct {
	w      *world
	offset *register
	// purged is a queue with one message, and deleted is an empty queue.
	purged, deleted string
	// cut is true if the follower is cut off, and false if its connections only stall.
	cut bool
	// waits is true if the client waits for its answers, and false if it disconnects.
	waits bool
}

// abandonChanges checks that the changes of a client that has disconnected are dropped even after
// a short interruption, and that those of a waiting client succeed even after a long one.
func (w *world) abandonChanges() {
	offset, creator := w.newRegister(), &queueCreator{w: w}
	offset.disconnects = true
	settings := queues.DefaultQueueSettings()
	for i := range 4 {
		h := &heldChanges{
			w:       w,
			offset:  offset,
			purged:  fmt.Sprint("purged-", i),
			deleted: fmt.Sprint("deleted-", i),
			cut:     i%2 == 0,
			waits:   i >= 2,
		}
		for _, name := range []string{h.purged, h.deleted} {
			creator.left = append(creator.left, metadata.NewTopic{Name: name, Partitions: 1, Replication: -1, Queue: &settings})
		}
		start := time.Duration(11+10*i) * time.Second
		w.after(start, h.prepare)
		w.after(start+2*time.Second, h.send)
		w.after(start+8*time.Second, h.check)
	}
	w.after(8*time.Second, creator.next)
}

// prepare publishes the message and sets the offset to 1.
func (h *heldChanges) prepare() {
	w := h.w
	prepared := func(err error) {
		if err != nil {
			w.fail("preparing the changes: %v", err)
		}
	}
	var builder record.Builder
	builder.Reset(record.Template(record.None))
	builder.Add(record.Record{Timestamp: record.NoTimestamp, Value: []byte("m")})
	batch, err := builder.AppendTo(nil)
	prepared(err)
	h.offset.set(w.leader(1), 1, 0, prepared)
	w.ask(w.leader(1), 0, func(b *broker.Broker, reply func(func())) {
		b.Queues.Publish(&queues.Publish{
			Batch: batch, Targets: []*queues.Queue{b.Queue("", h.purged)},
			Done: func(x *queues.Publish) { reply(func() { prepared(x.Err) }) },
		})
	}, func() { prepared(broker.ErrUnknownFate) })
}

// send interrupts the follower's connections, and sends the changes to the follower.
func (h *heldChanges) send() {
	w, lasts, timeout := h.w, 600*time.Millisecond, 300*time.Millisecond
	if h.waits {
		lasts, timeout = 1200*time.Millisecond, 5*time.Second // with the redial, that stays below shard.MaxDelay
	}
	leaders := []*node{w.leader(record.MetadataShard), w.leader(1)}
	follower := w.nodes[slices.IndexFunc(w.nodes, func(n *node) bool { return !slices.Contains(leaders, n) })]
	if h.cut {
		w.cutOff(follower, lasts)
	} else {
		for _, n := range leaders {
			n.stalled = w.clock.Mono() + lasts
		}
	}
	answered := func(what string, err error) {
		if (err == nil) != h.waits {
			w.fail("%s, held up for %v (cut: %t), with a timeout of %v: %v", what, lasts, h.cut, timeout, err)
		}
	}
	request := func(what string, change func(*broker.Broker, shard.Client, func(int64, error))) {
		conn := &clientConnection{}
		w.ask(follower, timeout, func(b *broker.Broker, reply func(func())) {
			change(b, conn, func(_ int64, err error) { reply(func() { answered(what, err) }) })
		}, func() {
			conn.closed = true
			answered(what, broker.ErrUnknownFate)
		})
	}
	request("a purge", func(b *broker.Broker, client shard.Client, done func(int64, error)) {
		b.Queue("", h.purged).Purge(client, done)
	})
	request("a deletion", func(b *broker.Broker, client shard.Client, done func(int64, error)) {
		b.DeleteQueue(client, b.Queue("", h.deleted), false, false, done)
	})
	h.offset.set(follower, 2, timeout, func(err error) { answered("an offset reset", err) })
}

// check fails the run unless the changes have taken effect exactly if the client waited.
func (h *heldChanges) check() {
	b := h.w.leader(1).broker
	purged, deleted := b.Queue("", h.purged).Stats().Ready == 0, b.Queue("", h.deleted) == nil
	if purged != h.waits || deleted != h.waits {
		h.w.fail("the client waited: %t, the node was cut off: %t; but purged: %t, deleted: %t", h.waits, h.cut, purged, deleted)
	}
	if h.waits {
		h.offset.expect(2)
	} else {
		h.offset.expect(1)
	}
}
