package brokertest

import (
	"fmt"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/group"
)

// TestReadersFollowARecovery: a partition loses its last three records, and at once gets four new ones.
// No reader may skip any of those.
func TestReadersFollowARecovery(t *testing.T) {
	c := newSpread(t)
	n, topic := c.nodes[1], c.nodes[1].Create("t", 1)
	id := topic.Partitions[0].Shard()
	var names []string // of groups in other shards, which stay on node 1
	for i := 0; len(names) < 3; i++ {
		if name := fmt.Sprint("g", i); n.Groups.HomeOf(name) != id {
			names = append(names, name)
		}
	}
	ahead, behind, live := names[0], names[1], names[2]
	c.place(id, []record.NodeID{1}, 2, 3)
	c.place(id, []record.NodeID{1, 2, 3})
	c.move(id, 1, 4)
	c.lead(id, 2)
	produce := func(at record.NodeID, values ...string) *shard.Partition {
		p := c.nodes[at].Metadata.Topic("t").Partitions[0]
		c.nodes[at].MustAppend(p, Batch(values...))
		return p
	}
	produce(2, "a", "b")
	n.Advance(time.Second)
	n.network.loses = func(to record.NodeID, m *replica.Message) bool { return to == 4 && m.Group == id }
	lostEpoch := produce(2, "lost", "lost", "lost").Epoch()
	member := n.member(live)
	wantErr(t, "a commit", n.commit(ahead, "", -1, topic, 5), nil)
	wantErr(t, "a commit", n.commit(behind, "", -1, topic, 1), nil)
	wantErr(t, "a commit", n.commit(live, member, 1, topic, 2), nil)
	stream := n.QueueOf(topic.Partitions[0]).Browse(5)
	defer stream.Close()

	c.nodes[2].Halt()
	c.nodes[3].Halt()
	n.network.loses = nil
	wantErr(t, "the recovery", recoverShard(n.Broker, c.nodes[4].Broker, id, []record.NodeID{2, 3}, c.await), nil)
	p := produce(4, "c", "d", "e", "f")
	c.until("the offset is not rewound", func() bool { return n.committed(ahead, topic) != 5 })
	n.Advance(time.Second)
	if a, b := n.committed(ahead, topic), n.committed(behind, topic); a != 2 || b != 1 {
		t.Errorf("the offsets are %d and %d, want 2 and 1", a, b)
	}
	wantErr(t, "the commit of a lost position", n.commit(live, member, 1, topic, 5), group.ErrUnknownMember)
	if _, end := p.LastReplica().EpochEnd(lostEpoch); end != 2 || p.Epoch() <= lostEpoch {
		t.Errorf("epoch %d ends at %d, and the present one is %d", lostEpoch, end, p.Epoch())
	}
	_, err := stream.Fill()
	wantText(t, "reading on", err, "was recovered during the read")

	// The ends are in the keeper's checkpoint, and a later commit is not rewound again.
	wantErr(t, "a commit", n.commit(ahead, "", -1, topic, 6), nil)
	n.Advance(time.Minute)
	p = c.crash(4).Metadata.Topic("t").Partitions[0]
	if end, ok := p.LastReplica().RecoveredEnd(0); !ok || end != 2 || n.committed(ahead, topic) != 6 {
		t.Errorf("after a restart the recovered end is %d (%t), and the offset %d", end, ok, n.committed(ahead, topic))
	}
}
