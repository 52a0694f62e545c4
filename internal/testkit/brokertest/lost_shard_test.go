package brokertest

import (
	"errors"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
)

// TestChangesDoNotWaitForALostShard: a change that was logged before the loss became known fails with an
// unknown outcome. Later ones avoid the shard, or are refused before they are logged.
func TestChangesDoNotWaitForALostShard(t *testing.T) {
	const lost record.ShardID = 2
	c := newSpread(t)
	n := c.nodes[1]
	n.Create("old", 4)
	c.place(lost, []record.NodeID{1}, 2, 3)
	c.place(lost, []record.NodeID{1, 2, 3})
	c.nodes[2].Halt()
	c.nodes[3].Halt()

	change := func(ask func(done func([]metadata.TopicResult))) error {
		return c.await(func(done func(error)) { ask(func(r []metadata.TopicResult) { done(r[0].Err) }) })
	}
	create := func(name string) error {
		return change(func(done func([]metadata.TopicResult)) {
			n.Metadata.CreateTopics(shard.NoClient, []metadata.NewTopic{{Name: name, Partitions: 4, Replication: -1}}, false, done)
		})
	}
	err := create("early")
	wantText(t, "the early creation", err, "takes effect when its shard returns", "shard 2 is unavailable")
	if !errors.Is(err, broker.ErrUnknownFate) {
		t.Errorf("the early creation has a known outcome: %v", err)
	}
	if err := create("late"); err != nil {
		t.Fatal(err)
	}
	for _, p := range n.Metadata.Topic("late").Partitions {
		if p.Shard() == lost {
			t.Errorf("partition %d is in the lost shard", p.Number())
		}
	}
	for what, ask := range map[string]func(func([]metadata.TopicResult)){
		"altering": func(done func([]metadata.TopicResult)) {
			n.Metadata.AlterTopics(shard.NoClient, []metadata.AlterTopic{{
				Name:    "old",
				Changes: []metadata.ConfigChange{{Name: "retention.ms", Value: "1"}},
			}}, false, done)
		},
		"growing": func(done func([]metadata.TopicResult)) {
			n.Metadata.CreatePartitions(shard.NoClient, []metadata.GrowTopic{{Name: "late", Partitions: 8}}, false, done)
		},
	} {
		if err := change(ask); !errors.Is(err, broker.ErrUnavailable) || errors.Is(err, broker.ErrUnknownFate) {
			t.Errorf("%s is not refused: %v", what, err)
		}
	}
	err = change(func(done func([]metadata.TopicResult)) {
		n.Metadata.DeleteTopics(shard.NoClient, []metadata.TopicRef{{Name: "old"}}, done)
	})
	if err != nil || n.Metadata.Topic("old") != nil {
		t.Errorf("the topic is not deleted: %v", err)
	}
}
