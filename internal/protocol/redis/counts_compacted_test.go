package redis

import (
	"regexp"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
)

func createTopic(t *testing.T, b *broker.Broker, name string, partitions int32, config ...metadata.Config) *shard.Topic {
	t.Helper()
	topics := []metadata.NewTopic{{Name: name, Partitions: partitions, Replication: -1, Config: config}}
	if err := broker.Await(func(done func(error)) {
		b.Metadata.CreateTopics(nil, topics, false, func(r []metadata.TopicResult) { done(r[0].Err) })
	}); err != nil {
		t.Fatal(err)
	}
	return b.Metadata.Topic(name)
}

// appendCompacted appends a record as compaction leaves it, after the offsets of two that it has replaced.
// Its timestamp follows the alphabet.
func appendCompacted(t *testing.T, b *broker.Broker, p *shard.Partition, value string) {
	t.Helper()
	var builder record.Builder
	if err := builder.AddAt(record.Record{Offset: 2, Timestamp: 10 * int64(value[0]), Key: []byte(value), Value: []byte(value)}); err != nil {
		t.Fatal(err)
	}
	batch, err := builder.Batch()
	if err == nil {
		err = broker.Await(func(done func(error)) {
			b.Queues.Publish(&queues.Publish{Batch: batch, Targets: []*queues.Queue{b.QueueOf(p)}, Done: func(p *queues.Publish) { done(p.Err) }})
		})
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestCompactedRecordsAreNotEntries(t *testing.T) {
	b, end := openBroker(t, vfs.NewMem())
	t.Cleanup(end)
	p := createTopic(t, b, "s", 1, metadata.Config{Name: "cleanup.policy", Value: "compact"}).Partitions[0]
	address, server := serveOver(t, b, b)
	server.countedBytes = 3 * (2 + entryOverhead)
	c := dial(t, address)
	c.doAll("XGROUP CREATE s ahead 0", "XGROUP CREATE s behind 0")
	c.expectEntries("")
	for _, v := range []string{"a", "b", "c"} {
		appendCompacted(t, b, p, v)
	}
	c.expectEntries("a b c")
	for _, lag := range []string{"2", "1", "0"} {
		c.doAll("XREADGROUP GROUP ahead c COUNT 1 STREAMS s >")
		c.expectPart("lag :"+lag+" *12 $4 name $6 behind", "XINFO", "GROUPS", "s")
		c.expectPart("lag :3 ", "XINFO", "GROUPS", "s")
	}

	appendCompacted(t, b, p, "d")
	c.expect("-"+errorText(errUncounted), "XLEN", "s")
	c.expect("-"+errorText(errUncounted), "XINFO", "STREAM", "s")
	c.expectPart("lag $-1 ", "XINFO", "GROUPS", "s")
	c.doAll("XGROUP DESTROY s behind")
	c.expectPart("lag :1 ", "XINFO", "GROUPS", "s")
}

func TestTrimOfACompactedStreamRepliesWithItsEntries(t *testing.T) {
	b, end := openBroker(t, vfs.NewMem())
	t.Cleanup(end)
	p := createTopic(t, b, "s", 1, metadata.Config{Name: "cleanup.policy", Value: "compact,delete"},
		metadata.Config{Name: "retention.ms", Value: "-1"}).Partitions[0]
	address, _ := serveOver(t, b, b)
	c := dial(t, address)
	for _, v := range []string{"a", "b", "c", "d", "e", "f", "g"} {
		appendCompacted(t, b, p, v)
	}
	idOfC := regexp.MustCompile(`\d+-\d+`).FindAllString(c.do("XRANGE", "s", "-", "+"), -1)[2]
	c.expect(":2", "XTRIM", "s", "MINID", idOfC)
	c.expectEntries("c d e f g")
	c.doAll("XGROUP CREATE s g 0", "XREADGROUP GROUP g c COUNT 2 NOACK STREAMS s >")
	c.expect(":2", "XTRIM", "s", "MAXLEN", "0", "ACKED")
	c.expectEntries("e f g")
	c.transact("*3 $15 9000000000000-0 :4 :0", "XADD s 9000000000000-0 key h value h", "XTRIM s MAXLEN 0", "XLEN s")
}

// Switching compaction off does not bring the removed records back.
func TestMaxLenKeepsEntriesOfACompactedStream(t *testing.T) {
	t.Parallel()
	b, end := openBroker(t, vfs.NewMem())
	t.Cleanup(end)
	topic := createTopic(t, b, "s", 1, metadata.Config{Name: "cleanup.policy", Value: "compact,delete"},
		metadata.Config{Name: "retention.ms", Value: "-1"}, metadata.Config{Name: "max.compaction.lag.ms", Value: "1"})
	address, _ := serveOver(t, b, b)
	c, p := dial(t, address), topic.Partitions[0]
	for _, v := range []string{"a", "b", "c", "d", "e"} {
		appendCompacted(t, b, p, v)
	}
	c.doAll("XADD s * key f value f") // in the active segment, which is never compacted
	for poll, deadline := time.Tick(20*time.Millisecond), time.Now().Add(time.Minute); ; <-poll {
		if e, err := p.CountEntries(shard.CountRequest{}, nil); e.CompactedBelow >= 15 {
			break
		} else if err != nil || time.Now().After(deadline) {
			t.Fatalf("compacted below %d: %v", e.CompactedBelow, err)
		}
	}
	c.expect(":0", "XTRIM", "s", "MAXLEN", "7")
	c.expectEntries("a b c d e f")
	c.expect(":1", "XTRIM", "s", "MAXLEN", "5")
	c.expectEntries("b c d e f")

	change := []metadata.AlterTopic{{Name: "s", Changes: []metadata.ConfigChange{{Name: "cleanup.policy", Value: "delete"}}}}
	if err := broker.Await(func(done func(error)) {
		b.Metadata.AlterTopics(nil, change, false, func(r []metadata.TopicResult) { done(r[0].Err) })
	}); err != nil {
		t.Fatal(err)
	}
	c.expectEntries("b c d e f")
	c.doAll("MULTI", "XADD s MAXLEN 5 * value g", "XADD s MAXLEN 5 * value h", "EXEC")
	c.expectEntries("d e f g h")
	c.doAll("XADD s MAXLEN 3 * value i")
	c.expectEntries("g h i")
}
