package brokertest

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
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
