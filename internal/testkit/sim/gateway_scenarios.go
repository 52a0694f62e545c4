package sim

import (
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
)

// gatewayBugs names the scenario that is written to catch each planted bug of remote shards.
var gatewayBugs = map[fault.Bug]string{
	fault.RemoteIsEmpty: "gateway-status", fault.ResultOnLeaderOnly: "gateway-results", fault.MissingIsDeleted: "gateway-undefined",
	fault.AwaitMembersOnly: "gateway-leases", fault.StaleQuery: "gateway-reads",
}

// withGateway adjusts a scenario of the given length to have a gateway.
func withGateway(lasts time.Duration) func(*Options) {
	return func(o *Options) { o.Gateways, o.Safety, o.NetDelay = 1, lasts, 10*time.Millisecond }
}

// moveUnderGateway hands the queues' shard over again and again. No consumer may lose a lease, not
// even those of the gateway, which hears of each hand-over last.
func (w *world) moveUnderGateway() {
	held := 0
	w.every(time.Second, func() {
		if l := w.leader(1); l != nil && !w.healed {
			for _, a := range w.actors {
				if k, ok := a.(*worker); ok && k.p != nil && k.p.n.gateway {
					held += len(k.held)
				}
			}
			w.gateways[0].stalled = w.clock.Mono() + 200*time.Millisecond
			l.broker.HandOver(1, w.other(l).id, func(error) {})
			l.touch()
		}
	})
	w.expect("consumers at the gateway have held leases during hand-overs", func() bool { return held > 10 })
}

// loseResults lets a leader apply a gateway's publishes while its results cannot arrive. The next
// leader must send them.
func (w *world) loseResults() {
	gateway, known := w.gateways[0], 0
	w.after(11*time.Second, func() {
		leader := w.leader(1)
		link := [2]record.NodeID{leader.id, gateway.id}
		w.disturb(time.Second)
		w.flood(gateway, time.Second)
		known = len(w.queues.messages)
		w.after(300*time.Millisecond, func() { w.cut[link] = true })
		w.after(600*time.Millisecond, func() { w.transfer(w.other(leader).id) })
		w.after(1500*time.Millisecond, func() { delete(w.cut, link) })
	})
	w.after(18*time.Second, func() {
		for id, m := range w.queues.messages[known:] {
			if m.publisher < 0 && !m.acked {
				w.fail("message %d of the gateway is not confirmed, although no node has failed", known+id)
			}
		}
	})
}

// publishToUndefined restarts a gateway from a checkpoint with a queue whose definition is delayed on
// its way to its shard. A publish to that queue is not stored, so it must not be confirmed.
func (w *world) publishToUndefined() {
	const name = "undefined"
	gateway, controller, leader := w.gateways[0], w.nodes[0], w.nodes[1]
	w.after(11*time.Second, func() { w.transfer(controller.id) }) // after moveLeaders
	w.after(12*time.Second, func() {
		controller.broker.HandOver(1, leader.id, func(error) {})
		controller.touch()
	})
	w.after(13*time.Second, func() {
		w.connections[[2]record.NodeID{controller.id, leader.id}].latest = w.clock.Mono() + 6*time.Second // Raft is not delayed
		w.disturb(w.o.Safety)
		w.ask(controller, 0, func(b *broker.Broker, _ func(func())) {
			queue := metadata.NewTopic{Name: name, Partitions: 1, Replication: -1, Queue: new(queues.DefaultQueueSettings())}
			b.Metadata.CreateTopics(nil, []metadata.NewTopic{queue}, false, func([]metadata.TopicResult) {})
		}, func() {})
	})
	w.after(14*time.Second, func() { gateway.run(gateway.host.StartCheckpoint) })
	w.after(15*time.Second, func() {
		gateway.stop()
		gateway.restart()
	})
	refused := false
	w.after(18*time.Second, func() {
		w.ask(gateway, 0, func(b *broker.Broker, _ func(func())) {
			if q := b.Queue("", name); q != nil && w.leader(record.MetadataShard) == controller && w.leader(1) == leader {
				b.Queues.Publish(&queues.Publish{Batch: batchOfOne(), Targets: []*queues.Queue{q}, Done: func(p *queues.Publish) {
					w.note("the publish ends with %v", p.Err)
					refused = is(p.Err, broker.ErrBusy)
					if p.Err == nil {
						w.fail("a publish is confirmed, and its shard does not have the queue")
					}
				}})
			}
		}, func() {})
	})
	w.expect("a publish was refused because its queue is not defined", func() bool { return refused })
}

func batchOfOne() []byte {
	var b record.Builder
	b.Reset(record.Template(record.None))
	b.Add(record.Record{Timestamp: record.NoTimestamp, Value: []byte("one")})
	batch, err := b.AppendTo(nil)
	if err != nil {
		panic(err)
	}
	return batch
}

// askGatewayToStop lets a node fall behind in a data shard only. The gateway must know that the other
// two cannot stop, although it has no replica of that shard.
func (w *world) askGatewayToStop() {
	gateway := w.gateways[0]
	safe := func(n *node) bool { return gateway.members.SafeToStop(n.id) == "" }
	w.after(5*time.Second, func() {
		if slices.ContainsFunc(w.members(), func(n *node) bool { return !safe(n) }) {
			w.fail("the gateway says of a healthy cluster that a node cannot stop")
		}
		leader := w.leader(1)
		w.other(leader).deafTo = []record.ShardID{1}
		w.disturb(w.o.Safety)
		w.after(10*time.Second, func() {
			if safe(leader) || !safe(gateway) {
				w.fail("while a replica is behind, the gateway says: leader can stop %v, gateway can stop %v", safe(leader), safe(gateway))
			}
		})
	})
}

// churnGateways retires a gateway and replaces its successor, while clients use them.
func (w *world) churnGateways() {
	for i, at := range []time.Duration{10 * time.Second, 30 * time.Second} {
		w.after(at, func() { w.loseGateway(w.gateways[0], i == 1) })
	}
	w.expect("three gateways have joined, and a retired one was turned away", func() bool {
		return w.cover.Gateways == 3 && w.cover.TurnedAway == 1
	})
}

// withSickGateway adjusts the options for a scenario in which the gateway has a lasting fault.
func withSickGateway(o *Options) {
	withGateway(2 * time.Second)(o)
	o.Queues, o.Lasting = 0, promisedWait+10*time.Second
}

// delayGateway makes the gateway's round trips longer than the interval at which it repeats its requests to leaders.
// Each new leader then makes it open its proposal queue again, while its clients write.
func (w *world) delayGateway() {
	w.variant.lastingFault = func(l *lastingPhase) {
		n := w.gateways[0]
		n.links, l.sick[n] = &badLinks{latency: 300 * time.Millisecond}, "a delay on its links"
		for i := range 6 {
			l.after(time.Duration(3+i)*time.Second, func() { w.transfer(w.nodes[i%len(w.nodes)].id) })
		}
	}
}

// fillGateway fills the gateway's disk, which its clients' records do not need.
func (w *world) fillGateway() {
	w.variant.lastingFault = func(l *lastingPhase) {
		n := w.gateways[0]
		n.setQuota(-quotaMargin / 2)
		l.sick[n] = "a full disk"
	}
}

// slowGatewayReads makes the gateway's round trips a little longer than two elections. That is too short to cut
// it off, so it keeps its clients and must finish their reads.
func (w *world) slowGatewayReads() {
	w.variant.lastingFault = func(l *lastingPhase) {
		n := w.gateways[0]
		n.links, l.sick[n] = &badLinks{latency: 1040 * time.Millisecond}, "a delay on its links"
	}
}
