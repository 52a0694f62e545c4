package corpus

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// member consumes in the group until it is killed. It prints records before it commits them, so
// unprinted records go to another member.
func member(address string) error {
	c, err := kgo.NewClient(
		kgo.SeedBrokers(address), kgo.ConsumerGroup("crew"), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit(),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.SessionTimeout(6*time.Second),
		kgo.HeartbeatInterval(500*time.Millisecond), kgo.FetchMaxPartitionBytes(64<<10), kgo.BlockRebalanceOnPoll(),
	)
	if err != nil {
		return err
	}
	out := bufio.NewWriter(os.Stdout)
	ctx := context.Background()
	for {
		fetches := c.PollRecords(ctx, 500)
		if err := fetches.Err(); err != nil {
			return err
		}
		fetches.EachRecord(func(r *kgo.Record) {
			fmt.Fprintln(out, r.Partition, r.Offset, sum(r.Value), string(r.Key), "end")
		})
		if err := out.Flush(); err != nil {
			return err
		}
		if err := c.CommitUncommittedOffsets(ctx); err != nil {
			fmt.Fprintln(os.Stderr, "committing:", err) // a rebalance: the records are redelivered
		}
		c.AllowRebalance()
	}
}
