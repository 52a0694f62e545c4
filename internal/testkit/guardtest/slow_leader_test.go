package guardtest

import (
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/testkit/brokertest"
)

// Two followers can commit a record, and serve it, while the leader still writes it. A consumer that
// then turns to the leader would reset its offset if the leader denied that offset.
func TestASlowLeaderKnowsTheOffsetsOfItsFollowers(t *testing.T) {
	c := startTrio(t)
	c.createTopic("orders", 1)
	follower := c.followers[0].Broker()
	c.until("the follower knows the topic", func() bool { return follower.Metadata.Topic("orders") != nil })
	p := follower.Metadata.Topic("orders").Partitions[0]
	conn, err := net.Dial("tcp", c.Address("kafka", false))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()

	// askBehind asks the leader about a record that only the followers have applied.
	askBehind := func(version int16, req kmsg.Request, want string) {
		t.Helper()
		c.leaderDisk.Lock()
		release := sync.OnceFunc(c.leaderDisk.Unlock)
		defer release()
		if err := broker.Await(func(done func(error)) {
			p.Forward(&shard.Append{Batch: brokertest.Batch("order"), Done: func(a *shard.Append) { done(a.Err) }})
		}); err != nil {
			t.Fatal(err)
		}
		// A false answer needs no waiting, and a slow machine can only make the test miss one.
		time.AfterFunc(200*time.Millisecond, release)
		req.SetVersion(version)
		_, _ = conn.Write(kafkaFrame(req))
		if got := kafkaAnswer(conn, kafkaFrame(req)); !strings.Contains(got, want) {
			t.Errorf("%T: %s, want %s", req, got, want)
		}
	}
	askBehind(4, &kmsg.FetchRequest{ReplicaID: -1, Topics: []kmsg.FetchRequestTopic{
		{Topic: "orders", Partitions: []kmsg.FetchRequestTopicPartition{{FetchOffset: 1, PartitionMaxBytes: 1}}},
	}}, "ErrorCode:0 HighWatermark:1 ")
	askBehind(2, &kmsg.OffsetForLeaderEpochRequest{Topics: []kmsg.OffsetForLeaderEpochRequestTopic{
		{Topic: "orders", Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{{CurrentLeaderEpoch: -1, LeaderEpoch: int32(p.Epoch())}}},
	}}, fmt.Sprintf("LeaderEpoch:%d EndOffset:2 ", p.Epoch()))
}
