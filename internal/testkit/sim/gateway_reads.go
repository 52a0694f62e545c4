package sim

import (
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
)

const probeTopic = "probe"

// readBehindLeader replaces a shard's leader so that, for a while, neither it nor the gateway
// notices. A Fresh read at the gateway must still include everything that was committed before it.
func (w *world) readBehindLeader() {
	w.ask(w.nodes[0], 0, func(b *broker.Broker, _ func(func())) {
		b.Metadata.CreateTopics(nil, []metadata.NewTopic{{Name: probeTopic, Partitions: 1, Replication: -1}},
			false, func([]metadata.TopicResult) {})
	}, func() {})
	w.every(50*time.Millisecond, func() { // a producer would stay with the old leader
		if l := w.leader(1); l != nil && !w.healed {
			w.ask(l, 0, func(b *broker.Broker, _ func(func())) {
				if p := partitionAt(b, probeTopic, 0); p != nil {
					p.Append(&shard.Append{Batch: batchOfOne(), Done: func(*shard.Append) {}})
				}
			}, func() {})
		}
	})
	gateway := w.gateways[0]
	w.every(4*time.Second, func() {
		old := w.leader(1)
		if old == nil || w.healed {
			return
		}
		successor := w.other(old)
		link := [2]record.NodeID{successor.id, gateway.id}
		w.disturb(2 * time.Second)
		w.cut[link] = true
		_, term := old.host.Group(1).Leader()
		for at := time.Duration(0); at < 300*time.Millisecond; at += 100 * time.Microsecond {
			w.after(at, func() { // before the successor's request for votes arrives
				if _, now := successor.host.Group(1).Leader(); now > term {
					old.deafTo = []record.ShardID{1}
				}
			})
		}
		old.host.Group(1).HandOver(successor.id, func(error) {})
		old.touch()
		w.after(1500*time.Millisecond, func() {
			delete(w.cut, link)
			old.deafTo = nil
			if w.connections[link] != nil && w.connections[link].session != 0 {
				w.connections[link].reset(50 * time.Millisecond)
			}
		})
	})
	misled := 0
	w.every(50*time.Millisecond, func() {
		if !w.healed {
			w.readFresh(gateway, func() { misled++ })
		}
	})
	w.expect("the gateway has asked a replaced leader that lacks records, and was answered", func() bool { return misled > 0 })
}

// readFresh checks the high watermark of a partition at a gateway against those of all replicas. It
// calls misled after a correct answer, if the gateway first took a replica that is behind for the leader.
func (w *world) readFresh(gateway *node, misled func()) {
	w.ask(gateway, 15*time.Second, func(b *broker.Broker, reply func(func())) {
		p := partitionAt(b, probeTopic, 0)
		if p == nil {
			return
		}
		var committed, atLeader record.Offset
		w.alive(func(n *node) {
			if own := partitionAt(n.broker, probeTopic, 0); own != nil {
				committed = max(committed, own.Replica().HighWatermark())
				if n.id == p.Leader() {
					atLeader = own.Replica().HighWatermark()
				}
			}
		})
		behind := p.Leader() != 0 && w.leader(1) != nil && p.Leader() != w.leader(1).id && atLeader < committed
		b.Views([]*shard.Partition{p}, shard.Fresh, func(views []shard.View, err error) {
			reply(func() {
				if err == nil && views[0].High < committed {
					w.fail("a fresh read at the gateway ends at offset %d, and %d was committed before it", views[0].High, committed)
				} else if err == nil && behind {
					misled()
				}
			})
		})
	}, func() {})
}
