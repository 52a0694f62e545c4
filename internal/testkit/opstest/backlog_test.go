package opstest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/server/config"
)

func showBacklogOfTopicWorkers(n *node) {
	backlog := func() *apitypes.Backlog {
		return decoded[apitypes.Topic](n, n.api("GET", "/v1/topics/chores", "")).AsQueue
	}
	n.cli("topic", "create", "chores", "-p", "2")
	n.produceLines("1\n2\n3\n", "chores", "-p", "0")
	n.produceLines("4\n", "chores", "-p", "1")
	if b := backlog(); b != nil {
		n.t.Errorf("a topic without workers has the backlog %+v", b)
	}
	first, session := n.Broker().QueuesOf("/", "chores")[0], n.Broker().Queues.OpenSession()
	defer session.Close(nil)
	n.must(broker.Await(func(done func(error)) {
		first.Get(session, false, nil, func(_ *queues.Delivery, _ int64, _ bool, err error) { done(err) })
	}))
	n.eventually("the API shows the backlog", func() bool {
		b := backlog()
		return b != nil && b.Ready == 3 && b.Unacked == 1 && b.OldestSeconds > 0
	})
	n.eventually("the command shows it", func() bool {
		return strings.Contains(n.cli("topic", "describe", "chores"), "as a queue  ready 3, in flight 1")
	})
	n.eventually("the console shows it", func() bool { return strings.Contains(n.page("/topic", "name", "chores"), "3 ready, 1 in flight") })
	if first.Partition().Leader() == n.Broker().NodeID() {
		n.contains(n.api("GET", "/metrics/per-object", ""), `polylog_topic_queue_ready_messages{partition="0",topic="chores",vhost="/"} 2`)
	}
}

func TestRetentionPassesTopicWorkers(t *testing.T) {
	t.Parallel()
	n := single(t)
	n.cli("topic", "create", "chores", "-p", "1", "-c", "retention.ms=-1")
	n.produceLines("1000 a\n1000 b\n1000 c\n", "chores", "-f", `%d %v\n`)
	n.awaitAccounting("chores")
	n.takeFirst("chores")
	n.awaitAcknowledged("chores")
	n.cli("topic", "alter", "chores", "-c", "retention.ms=3600000")
	n.reports("losses", apitypes.HarmLoss, `the workers of topic "chores" in vhost "/" have missed 2`, "none is connected")
	n.produceLines("kept\n", "chores")
	n.cli("queue", "purge", "chores")
	n.eventually("the workers are retired", func() bool { return n.health("losses").Status == apitypes.StatusOK })
}

func TestTrimPassesReadersWithoutAGroup(t *testing.T) {
	onBoth(t, func(*config.Config) {}, func(n *node) {
		n.cli("topic", "create", "chores", "-p", "1")
		n.produceLines("a\nb\nc\nd\ne\n", "chores")
		n.awaitAccounting("chores")
		n.takeFirst("chores")
		n.awaitAcknowledged("chores")
		read := func(iterator string) string {
			response := n.aws("Kinesis_20131202.GetRecords", fmt.Sprintf(`{"ShardIterator":%q,"Limit":2}`, iterator))
			return decoded[struct{ NextShardIterator string }](n, response).NextShardIterator
		}
		oldest := n.oldestIterator("chores")
		third := read(oldest)
		n.cli("check", "losses")

		n.cli("topic", "trim", "chores", "--before", "4", "--partition", "0")
		n.reports("losses", apitypes.HarmLoss, `the workers of topic "chores" in vhost "/" have missed 3`)
		read(oldest)
		if strings.Contains(n.health("losses").Message, "Kinesis") {
			n.t.Error("a reader that asks for the oldest record has missed some")
		}
		for range 2 {
			read(third)
			n.reports("losses", apitypes.HarmLoss, `a Kinesis reader of "chores" in vhost "/" has missed at least 2 `)
		}
	})
}

// takeFirst consumes a topic's first message as a queue.
func (n *node) takeFirst(topic string) {
	session := n.Broker().Queues.OpenSession()
	defer session.Close(nil)
	n.must(broker.Await(func(done func(error)) {
		n.Broker().QueuesOf("/", topic)[0].Get(session, true, nil, func(_ *queues.Delivery, _ int64, _ bool, err error) { done(err) })
	}))
}

// awaitAcknowledged waits until the result of takeFirst is logged.
func (n *node) awaitAcknowledged(topic string) {
	n.eventually("the acknowledgement counts", func() bool {
		all, err := ops.AwaitAccounts(n.t.Context(), n.Broker(), n.Broker().QueuesOf("/", topic)[0].Topic().Partitions, shard.CountsOnly)
		return err == nil && all[0].Queue != nil && all[0].Queue.Acknowledged == 1
	})
}

func (n *node) oldestIterator(stream string) string {
	request := fmt.Sprintf(`{"StreamName":%q,"ShardId":"shardId-000000000000","ShardIteratorType":"TRIM_HORIZON"}`, stream)
	return decoded[struct{ ShardIterator string }](n, n.aws("Kinesis_20131202.GetShardIterator", request)).ShardIterator
}

func showIteratorAge(n *node) {
	n.produceLines("1\n", "sensors")
	n.aws("Kinesis_20131202.GetRecords", fmt.Sprintf(`{"ShardIterator":%q}`, n.oldestIterator("sensors")))
	n.contains(n.api("GET", "/metrics/per-object", ""), `polylog_kinesis_iterator_age_seconds{stream="sensors",vhost="/"} `)
}

func TestOldestMessageFollowsManySettledOnes(t *testing.T) {
	t.Parallel()
	n := single(t)
	n.cli("queue", "create", "kept", "--set", "retention=24h")
	n.produceLines(strings.Repeat("m\n", 70_000), "kept")
	n.cli("queue", "purge", "kept")
	n.produceLines("waiting\n", "kept")
	n.eventually("the message has an age", func() bool { return n.Meter().OldestMessage(t.Context(), n.Broker().Queue("/", "kept")) > 0 })
}
