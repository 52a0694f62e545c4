package kafka

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/polylog-mq/polylog/test/harness"
)

// TestNobodyWaitsForOneTooMany: a new group waits for more members only while there are
// partitions for them. Waiting for the full one-minute delay would time out the test.
func TestNobodyWaitsForOneTooMany(t *testing.T) {
	s := harness.Start(t, "--kafka-group-initial-rebalance-delay", "1m")
	admin := newClient(t, s)
	makeTopic(t, admin, "one", 1)
	makeTopic(t, admin, "two", 2)
	ctx := within(t, 30*time.Second)
	for topic, members := range map[string]int{"one": 1, "two": 2} {
		assigned := make(chan int)
		for range members {
			c := newClient(t, s, kgo.ConsumerGroup("readers of "+topic), kgo.ConsumeTopics(topic),
				kgo.OnPartitionsAssigned(func(_ context.Context, _ *kgo.Client, got map[string][]int32) {
					if n := len(got[topic]); n > 0 {
						assigned <- n
					}
				}))
			go c.PollFetches(ctx)
		}
		for range members {
			select {
			case n := <-assigned:
				if n != 1 {
					t.Errorf("a reader of %s has %d partitions", topic, n)
				}
			case <-ctx.Done():
				t.Fatal("still waiting")
			}
		}
	}
}
