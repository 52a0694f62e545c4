package brokertest

import (
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/record"
)

// A single node shows a topic whose creation a crash has interrupted, since a client may have been told of it.
func TestReadinessWaitsForInterruptedDefinitions(t *testing.T) {
	n := Start(t, Options{Loops: 5})
	stepMetadata := func() {
		for range 20 {
			n.Host.Step(0)
			n.Store.Flush()
			n.Host.StepWork()
		}
	}
	n.Metadata.CreateTopics(nil, []metadata.NewTopic{{Name: "t", Partitions: 1, Replication: -1}}, false, func([]metadata.TopicResult) {})
	stepMetadata()

	n = n.Crash(false)
	for range 20 {
		for loop := 1; loop < n.Host.Loops(); loop++ { // the shards lead first, and then stall
			n.Host.Step(loop)
		}
		n.Store.Flush()
		n.Host.StepWork()
	}
	stepMetadata()
	topic := n.Metadata.TopicOf("", "t")
	if topic == nil || !topic.Partitions[0].Undefined() {
		t.Fatal("the crash has not interrupted the creation")
	}
	select {
	case <-n.Ready():
		t.Error("the node is ready while its shard lacks the partition")
	default:
	}
	n.Settle()
	<-n.Ready()
	n.MustAppend(topic.Partitions[0], Batch("a"))
}

// The founder restarts from a checkpoint in which it is the only voter. It may hear from the leader
// before it has replayed the entries that add the others, and no further change of leader follows.
func TestFounderHearsTheLeaderBeforeItsReplay(t *testing.T) {
	c := newSpread(t)
	c.place(record.MetadataShard, []record.NodeID{1, 2, 3}, 4)
	c.lead(record.MetadataShard, 2)
	n := c.nodes[1].Crash(false)
	if n.Host.Group(record.MetadataShard).Shared() {
		t.Fatal("the checkpoint already has the other voters")
	}
	n.network = c.nodes[2].network // Crash gives a founder a network of its own
	n.network.nodes = append(n.network.nodes, n)
	n.link(2)
	for range 30 { // a heartbeat arrives before the founder's first step
		n.Clock.Advance(10 * time.Millisecond)
		c.nodes[2].step()
		c.nodes[3].step()
	}
	n.awaitReady()
}
