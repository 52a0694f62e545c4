package sim

import (
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/coordinator"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/group"
	"github.com/polylog-mq/polylog/internal/state/txn"
)

// This file has the scenarios in which a client times out and continues at another node. The
// abandoned request must not take effect after the client's later requests.

func withoutQueues(o *Options) { o.Queues, o.Safety = 0, 70*time.Second }

// register is a committed offset that one client keeps raising.
type register struct {
	w     *world
	topic string
	// disconnects is set if the client closes its connection after a timeout.
	disconnects bool
}

const registerGroup = "register"

// newRegister creates the topic that the offset belongs to.
func (w *world) newRegister() *register {
	plan := w.topicPlans()[0]
	creator := &topicCreator{w: w, todo: []*topicPlan{plan}}
	w.actors = append(w.actors, creator)
	creator.begin()
	return &register{w: w, topic: plan.name}
}

// commit returns the command that sets the offset.
func (r *register) commit(b *broker.Broker, to record.Offset) group.Commit {
	t := b.Metadata.Topic(r.topic)
	return group.Commit{
		Group: registerGroup, Generation: -1, Retention: -1,
		Topics: []group.CommitTopic{{Topic: t.ID, Name: t.Name, Partitions: []group.CommitPartition{{Offset: to, Epoch: -1}}}},
	}
}

// set sets the offset through node n. It passes the result to the callback, or ErrUnknownFate
// after the timeout.
func (r *register) set(n *node, to record.Offset, timeout time.Duration, then func(error)) {
	conn := &clientConnection{}
	r.w.ask(n, timeout, func(b *broker.Broker, reply func(func())) {
		c := r.commit(b, to)
		b.Groups.ResetOffsets(conn, &c, func(err error) { reply(func() { then(err) }) })
	}, func() {
		conn.closed = r.disconnects
		then(broker.ErrUnknownFate)
	})
}

// expect fails the run unless the offset has the value that was last acknowledged.
func (r *register) expect(want record.Offset) {
	w := r.w
	w.ask(w.leader(1), 0, func(b *broker.Broker, reply func(func())) {
		b.Groups.FetchOffsets(registerGroup,
			[]coordinator.GroupPartition{{Topic: b.Metadata.Topic(r.topic).ID}}, func(got []group.Offset, err error) {
				if err != nil || got[0].Offset != want {
					w.fail("offset %d was acknowledged last, but the group has %+v (%v)", want, got, err)
				}
				reply(func() {})
			})
	}, func() { w.fail("the offset cannot be read") })
}

// other returns a node that is not n.
func (w *world) other(n *node) *node { return w.nodes[(slices.Index(w.nodes, n)+1)%len(w.nodes)] }

// cutOff isolates a node for the given time. When the partition heals, the node's connections
// are reset, as real connections are after a stall.
func (w *world) cutOff(n *node, lasts time.Duration) {
	w.disturb(lasts)
	for _, o := range w.nodes {
		for _, link := range [][2]record.NodeID{{n.id, o.id}, {o.id, n.id}} {
			w.cut[link] = true
			w.after(lasts, func() {
				delete(w.cut, link)
				if x := w.connections[link]; x != nil && x.session != 0 {
					x.reset(50 * time.Millisecond)
				}
			})
		}
	}
}

// abandonWrites sends a write to an isolated follower or leader. Some of the network partitions
// heal before the node's own timeout, and some after it.
func (w *world) abandonWrites() {
	r := w.newRegister()
	for i, lasts := range []time.Duration{3 * time.Second, 4500 * time.Millisecond, 8 * time.Second, 8 * time.Second} {
		w.after(time.Duration(11+14*i)*time.Second, func() {
			n, value := w.leader(1), record.Offset(10*i)
			if i%2 == 0 {
				n = w.other(n)
			}
			w.cutOff(n, lasts)
			r.set(n, value, 2100*time.Millisecond, func(error) {
				r.set(w.other(n), value+1, 0, func(err error) {
					if err != nil {
						w.fail("the majority refuses a write: %v", err)
					}
				})
			})
			w.after(lasts+3*time.Second, func() { r.expect(value + 1) })
		})
	}
}

// abandonInStall sends writes to a follower whose connection to the leader is stalled for less
// than shard.MaxDelay. A client that waits out a short stall gets no error. The write of a client
// that times out must not undo the write that the client then sends to the leader.
func (w *world) abandonInStall() {
	r := w.newRegister()
	r.disconnects = true
	stall := func(lasts time.Duration) (leader *node) {
		leader = w.leader(1)
		leader.stalled = w.clock.Mono() + lasts
		return leader
	}
	succeeds := func(err error) {
		if err != nil {
			w.fail("a write whose client waits fails: %v", err)
		}
	}
	w.after(11*time.Second, func() { r.set(w.other(stall(400*time.Millisecond)), 1, 0, succeeds) })
	w.after(15*time.Second, func() {
		leader := stall(1500 * time.Millisecond)
		r.set(w.other(leader), 2, time.Second, func(error) { r.set(leader, 3, 0, succeeds) })
	})
	w.after(20*time.Second, func() { r.expect(3) })
}

// abandonCommit has a transactional producer send its offsets to a former coordinator, whose
// connection to the current coordinator is slow. The producer times out, and is already in its
// next transaction when the old request arrives.
func (w *world) abandonCommit() {
	r := w.newRegister()
	s := &incarnation{x: &txnProducer{w: w, id: registerGroup, timeout: 300 * time.Millisecond}}
	commit := func(to record.Offset) func(*broker.Broker, answer) {
		return func(b *broker.Broker, done answer) {
			c := &group.TxnCommit{Commit: r.commit(b, to), Producer: s.producer, Epoch: s.epoch}
			b.Groups.CommitInTransaction("", c, func(err error) { done(err, nil) })
		}
	}
	end := func(b *broker.Broker, done answer) {
		c := &txn.End{ID: s.x.id, Producer: s.producer, Epoch: s.epoch, Commit: true}
		b.Groups.EndTransaction(c, func(_ txn.Reply, err error) { done(err, nil) })
	}
	finished := false
	second := func() {
		s.add(nil, true, func() {
			s.try("commits 30", commit(30), func() {
				w.after(3*time.Second, func() { s.try("ends it", end, func() { finished = true }) })
			})
		})
	}
	first := func() {
		coordinator := w.leader(1)
		coordinator.stalled = w.clock.Mono() + 1900*time.Millisecond
		next := w.other(coordinator)
		s.tryAt(func() (n *node) { n, next = next, coordinator; return n }, "commits 20", commit(20), func() { s.try("ends it", end, second) })
	}
	w.after(11*time.Second, func() {
		s.try("begins", func(b *broker.Broker, done answer) {
			c := &txn.Init{ID: s.x.id, Timeout: int32(txnTimeout.Milliseconds()), Producer: -1, Epoch: -1}
			b.Groups.InitTransactions(c, func(r txn.Reply, err error) { done(err, func() { s.producer, s.epoch = r.Producer, r.Epoch }) })
		}, func() { s.add(nil, true, first) })
	})
	w.after(30*time.Second, func() {
		r.expect(30)
		if !finished {
			w.fail("the second transaction has not ended")
		}
	})
}

// loseMajority checks that a write waits for an election to finish. Without a majority, the
// first write must be refused as unavailable within seconds, and later writes immediately.
func (w *world) loseMajority() {
	r := w.newRegister()
	expect := func(n *node, within time.Duration, want error) {
		r.set(n, 1, within, func(err error) {
			if !is(err, want) {
				w.fail("a write at node %d: %v after at most %v, not %v", n.id, err, within, want)
			}
		})
	}
	w.after(11*time.Second, func() {
		n := w.leader(1)
		w.cutOff(n, 12*time.Second)
		expect(w.other(n), 7*time.Second, nil)
		expect(n, 7*time.Second, broker.ErrUnavailable)
		w.after(7*time.Second, func() { expect(n, 100*time.Millisecond, broker.ErrUnavailable) })
		w.after(16*time.Second, func() { expect(n, time.Second, nil) })
	})
}
