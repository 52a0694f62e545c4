package sql

import (
	"bytes"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/testkit/brokertest"
)

// The gateway's command that deletes the topic is lost until a producer has written at the other node.
func TestUndoSparesARecordThatHasJustArrived(t *testing.T) {
	cluster := brokertest.RunningCluster(t, nil)
	data, gateway := startNodeOn(t, cluster.Data, plentyOfMemory), startNodeOn(t, cluster.Gateway, plentyOfMemory)
	gateway.createTopic("out")
	created := gateway.topic("out")

	var produced atomic.Bool
	deletion := make(chan []byte, 1)
	cluster.Drop.Store(new(func(from record.NodeID, body []byte) bool {
		if from != cluster.Gateway.NodeID() || !bytes.Contains(body, created.UUID[:]) || produced.Load() {
			return false
		}
		select {
		case deletion <- bytes.Clone(body):
		default:
		}
		return true
	}))
	var undoing sync.WaitGroup
	failed := &change{execution: &execution{Session: gateway.Session}, createdTopics: []*shard.Topic{created}}
	undoing.Go(func() { failed.undo(t.Context()) })
	command := <-deletion
	data.produce("out", "acknowledged")
	produced.Store(true)
	check(t, cluster.Data.Received(cluster.Gateway.NodeID(), command))
	undoing.Wait()

	if data.topic("out") == nil {
		t.Fatal("the topic is deleted with its record")
	}
	data.produce("out", "the topic is not sealed")
}

func TestUndoDeletesOnlyTopicsWithOnePartition(t *testing.T) {
	n := startDocuments(t, job.MemoryLimits{Fixed: 1})
	const counts = " AS SELECT k, COUNT(*) AS n FROM s GROUP BY k"
	n.refuses("CREATE TABLE narrow"+counts, Overloaded, "not enough memory")
	n.refuses("CREATE TABLE wide WITH (PARTITIONS=2)"+counts, Overloaded, "not enough memory")
	if n.topic("NARROW") != nil || len(n.broker.Metadata.Trash()) > 0 {
		t.Error("the topic with one partition is not deleted permanently")
	}
	if n.topic("WIDE") == nil {
		t.Error("the topic with two partitions is deleted, although a record could have arrived")
	}
}
