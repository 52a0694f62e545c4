package cluster

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestEveryNodeHasAnotherBatchDamaged: the batches are neighbours, so no node can send the
// whole range that another one has to replace.
func TestEveryNodeHasAnotherBatchDamaged(t *testing.T) {
	t.Parallel()
	for _, policy := range []string{"delete", "compact"} {
		t.Run(policy, func(t *testing.T) {
			t.Parallel()
			servers := three(t, eagerScrubber...)
			c, err := kgo.NewClient(options(servers[1].Kafka())...)
			check(t, err)
			defer c.Close()
			create := kmsg.NewPtrCreateTopicsRequest()
			create.Topics = []kmsg.CreateTopicsRequestTopic{{
				Topic: archive, NumPartitions: 1, ReplicationFactor: -1,
				Configs: []kmsg.CreateTopicsRequestTopicConfig{{Name: "cleanup.policy", Value: &policy}},
			}}
			answer, err := create.RequestWith(t.Context(), c)
			check(t, err)
			if code := answer.Topics[0].ErrorCode; code != 0 {
				t.Fatalf("creating the topic: error %d", code)
			}
			fillArchive(t, servers)
			until(t, servers[1], "healthy", healthy)
			for _, s := range servers { // frozen, so that none repairs its copy before all are damaged
				s.Freeze()
			}
			for id, s := range servers {
				damageRecord(t, s, int(id)*40)
			}
			for _, s := range servers {
				s.Thaw()
			}
			for _, s := range servers {
				awaitRepair(t, s)
			}
			leaveAlone(t, servers, servers[2])
			readArchive(t, servers[2].Kafka())
		})
	}
}
