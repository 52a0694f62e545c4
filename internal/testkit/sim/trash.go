package sim

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/topic"
	"github.com/polylog-mq/polylog/internal/state/txn"
	"github.com/polylog-mq/polylog/internal/store"
)

// trashBugs names the scenario that is written to catch each planted bug of the trash.
var trashBugs = map[fault.Bug]string{
	fault.TrashForgetsOffsets: "trash", fault.TrashSkipsMarker: "trash", fault.StaleHandle: "trash", fault.EraseAfterRestore: "trash",
	fault.TrashFillsDisk: "trash-on-full-disk", fault.RecoverDropsTrash: "recover-shard",
}

// trashRetention outlasts every run, including the jumps of its clocks.
const trashRetention = 30 * 24 * time.Hour

var (
	// errWrong marks an answer that no fault excuses.
	errWrong = errors.New("wrong")
	// errNotYet has a step repeated.
	errNotYet = errors.New("not yet")
	// errErased means that an object is neither visible nor in the trash.
	errErased = errors.New("erased")

	byPerson = metadata.Deleter{Disposal: metadata.TrashAlways}
)

// trashClient deletes a topic and a queue that are in use, restores them, and checks that they continue where they
// were. After some rounds it erases them and takes new ones. It sends one request at a time, and repeats each step
// until it succeeds.
type trashClient struct {
	w            *world
	generation   int
	topic, queue *binned
	// records holds the topic's acknowledged values. waiting holds the acknowledged messages that are still to be
	// received after the restore.
	records  map[record.Offset]string
	waiting  map[string]bool
	producer txn.Reply
	sent     int
	short    bool
	doing    string // "" between rounds
	ending   bool
}

// binned is one of the client's objects.
type binned struct {
	name string
	id   record.TopicID
	uuid topic.UUID
	// shard is 0 until the object exists.
	shard record.ShardID
	// stay is the object as it last was in the trash.
	stay *shard.Topic
	// deletions counts the requests, and stays those that are known to have taken effect. Any other may still do so.
	deletions, stays int
}

// trashStep is one request. at chooses its node, and is nil for any node.
type trashStep struct {
	what string
	at   func() *node
	do   func(b *broker.Broker, done func(error))
	// once means that an error does not have it repeated.
	once bool
	// pause is the time until the next step.
	pause time.Duration
}

// wasShort reports whether a node has ever lacked disk space, which excuses an erasure.
func (c *trashClient) wasShort() bool {
	for _, n := range c.w.members() {
		if !n.down && n.listened {
			h := n.store.Health()
			c.short = c.short || h.Free < h.WarnBelow || h.State == store.DiskFull || n.broker.Tiers.SpaceWanted() > 0 ||
				n.broker.Metadata.Erased(topic.EraseForSpace) > 0
		}
	}
	return c.short
}

func (c *trashClient) begin() {
	c.w.every(250*time.Millisecond, func() { c.wasShort() })
	c.round()
}

func (c *trashClient) finish() { c.ending = true }

func (c *trashClient) busy() string {
	if c.doing == "" || slices.ContainsFunc(c.w.nodes, func(n *node) bool { return n.damaged }) {
		return ""
	}
	return "the trash client is still " + c.doing
}

// round takes the objects through the trash once.
func (c *trashClient) round() {
	c.doing = ""
	if c.ending {
		return
	}
	var steps []trashStep
	if c.topic == nil {
		c.generation++
		c.topic, c.queue = &binned{name: fmt.Sprint("binned-", c.generation)}, &binned{name: fmt.Sprint("binned-queue-", c.generation)}
		c.records, c.waiting = map[record.Offset]string{}, map[string]bool{}
		steps = []trashStep{c.createTopic(), c.declareQueue(), c.bind(), c.commit()}
	}
	t, q, rng := c.topic, c.queue, c.w.clients
	steps = append(steps,
		c.write(), c.publish(), c.publish(), c.hold(), c.openTransaction(), c.remove(q), c.remove(t), c.endTransaction(), c.writeInTrash(),
		c.restore(t, rng.IntN(3) == 0), c.restore(q, false), c.eraseTooLate(t),
		c.write(), c.checkRecords(), c.checkOffset(), c.checkBinding(), c.drain())
	if rng.IntN(3) == 0 {
		steps = append(steps, c.remove(t), c.erase(t), c.remove(q), c.erase(q), trashStep{
			what: "retiring its objects",
			do: func(_ *broker.Broker, done func(error)) {
				c.topic = nil
				done(nil)
			},
		})
	}
	c.run(steps)
}

// run carries out steps, each at a node whose metadata is up to date.
func (c *trashClient) run(steps []trashStep) {
	w := c.w
	if len(steps) == 0 {
		c.doing = ""
		w.after(around(w.clients, 3*time.Second), c.round)
		return
	}
	s, n := steps[0], w.servingNode()
	c.doing = s.what
	if s.at != nil {
		n = s.at()
	}
	answered := func(err error) {
		w.note("trash client, %s: %v", s.what, err)
		switch {
		case is(err, errErased) && c.wasShort():
			c.topic = nil
			c.run(nil)
		case is(err, errWrong, errErased):
			w.fail("the trash client, %s: %v", s.what, err)
		case err == nil || s.once:
			w.after(upTo(w.clients, s.pause), func() { c.run(steps[1:]) })
		default:
			w.after(around(w.clients, 400*time.Millisecond), func() { c.run(steps) })
		}
	}
	late := false // a step that the client has given up on must not change its model
	w.ask(n, 5*time.Second, func(b *broker.Broker, reply func(func())) {
		p, done := n.process, func(err error) { reply(func() { answered(err) }) }
		b.ReadBarrier(record.MetadataShard, func(err error) {
			w.after(0, func() {
				if err != nil || late || p.over() {
					done(errors.Join(err, errNotYet))
					return
				}
				p.run(func() { s.do(b, done) })
			})
		})
	}, func() {
		late = true
		answered(broker.ErrUnknownFate)
	})
}

// find returns an object as a node sees it. Both views are nil while the node's shards have yet to apply a change.
func (o *binned) find(b *broker.Broker, then func(live, trashed *shard.Topic, err error)) {
	live, trashed := b.Metadata.Topic(o.name), b.Metadata.InTrash(o.id)
	switch {
	case trashed != nil:
		then(nil, trashed, nil)
	case live != nil && live.ID == o.id:
		then(live, nil, nil)
	default:
		// Only the catalog can tell an erased topic from a restored one that is not visible yet.
		b.Metadata.AlterTopics(nil, []metadata.AlterTopic{{UUID: o.uuid}}, true, func(r []metadata.TopicResult) {
			if is(r[0].Err, broker.ErrUnknownTopicID) && b.Metadata.InTrash(o.id) == nil {
				then(nil, nil, fmt.Errorf("%s is %w", o.name, errErased))
				return
			}
			then(nil, nil, errNotYet)
		})
	}
}

// using returns a step that needs an object to be visible. It undoes a deletion that has arrived late.
func (o *binned) using(what string, at func() *node, do func(b *broker.Broker, t *shard.Topic, done func(error))) trashStep {
	return trashStep{what: what + " " + o.name, at: at, do: func(b *broker.Broker, done func(error)) {
		o.find(b, func(live, trashed *shard.Topic, err error) {
			switch {
			case live != nil:
				do(b, live, done)
			case err != nil:
				done(err)
			case o.deletions == o.stays:
				done(fmt.Errorf("%w: it is in the trash, although nobody has deleted it", errWrong))
			default:
				b.Metadata.Restore(nil, trashed, metadata.RestoreSpec{Replace: true}, func(_ metadata.Restored, err error) {
					done(errors.Join(err, errNotYet))
				})
			}
		})
	}}
}

// remove moves an object to the trash.
func (c *trashClient) remove(o *binned) trashStep {
	return trashStep{what: "deleting " + o.name, do: func(b *broker.Broker, done func(error)) {
		o.find(b, func(live, trashed *shard.Topic, err error) {
			switch {
			case live != nil:
				o.deletions++
				b.Metadata.DeleteQueue(byPerson, live, func(err error) { done(errors.Join(err, errNotYet)) })
			case trashed != nil && (o.stay == nil || o.stay.TrashEntry() != trashed.TrashEntry()):
				o.stay, o.stays = trashed, o.stays+1
				fallthrough
			default:
				done(err)
			}
		})
	}}
}

// restore takes an object out of the trash. With replace another topic first takes its name.
func (c *trashClient) restore(o *binned, replace bool) trashStep {
	return trashStep{what: "restoring " + o.name, do: func(b *broker.Broker, done func(error)) {
		o.find(b, func(_, trashed *shard.Topic, err error) {
			switch {
			case trashed == nil:
				done(err)
			case replace:
				replace = false
				b.Metadata.CreateTopics(nil, []metadata.NewTopic{{Name: o.name, Partitions: 1, Replication: -1}},
					false, func([]metadata.TopicResult) { done(errNotYet) })
			default:
				b.Metadata.Restore(nil, trashed, metadata.RestoreSpec{Replace: true}, func(_ metadata.Restored, err error) { done(err) })
			}
		})
	}}
}

// eraseTooLate asks to erase an object that has been restored.
func (c *trashClient) eraseTooLate(o *binned) trashStep {
	return trashStep{what: "erasing the restored " + o.name, once: true, do: func(b *broker.Broker, done func(error)) {
		b.Metadata.Erase(nil, o.stay, func(err error) {
			if err == nil {
				err = fmt.Errorf("%w: it succeeds", errWrong)
			}
			done(err)
		})
	}}
}

func (c *trashClient) erase(o *binned) trashStep {
	return trashStep{what: "erasing " + o.name, do: func(b *broker.Broker, done func(error)) {
		o.find(b, func(live, trashed *shard.Topic, err error) {
			switch {
			case live != nil:
				done(fmt.Errorf("%w: it is back, although nobody has restored it", errWrong))
			case trashed != nil:
				b.Metadata.Erase(nil, trashed, func(err error) { done(errors.Join(err, errNotYet)) })
			case is(err, errErased):
				done(nil)
			default:
				done(err)
			}
		})
	}}
}

// useTrash runs the client alone. One node after another is cut off, so that snapshots skip moves.
func (w *world) useTrash() {
	c := &trashClient{w: w}
	w.actors = append(w.actors, c)
	c.begin()
	turn := 0
	w.every(15*time.Second, func() {
		if n := w.nodes[turn%len(w.nodes)]; !w.healed {
			turn++
			w.disturb(10 * time.Second)
			n.powerOff()
			w.after(10*time.Second, n.restart)
		}
	})
	w.expect("objects were restored", func() bool { return w.cover.Untrashed > 1 })
}

// fillDiskWithTrash leaves a topic in the trash, and then makes one disk short of space.
func (w *world) fillDiskWithTrash() {
	c := &trashClient{w: w, topic: &binned{name: "binned"}, records: map[record.Offset]string{}, ending: true}
	c.run([]trashStep{c.createTopic(), c.write(), c.remove(c.topic)})
	inTrash := func(n *node) bool { return len(n.broker.Metadata.Trash()) > 0 }
	w.after(10*time.Second, func() {
		if !inTrash(w.nodes[2]) {
			w.fail("the trash is empty although the disks have room")
		}
		w.nodes[2].free.Store(new(func(int64) int64 { return fullBelow + 4<<10 }))
	})
	w.expect("the trash has yielded its space", func() bool { return !slices.ContainsFunc(w.nodes, inTrash) })
}
