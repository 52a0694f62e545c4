package stored

import (
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The variable then is the timestamp of all test records.
var then = time.UnixMilli(1_700_000_000_000)

func (w *world) client(opts ...kgo.Opt) *kgo.Client {
	w.t.Helper()
	c, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(w.server.Kafka()), kgo.ClientID("stored")}, opts...)...)
	w.must(err)
	w.t.Cleanup(c.Close)
	return c
}

// createTopic makes a topic that keeps its records, with settings key=value.
func (w *world) createTopic(name string, partitions int32, settings ...string) {
	w.t.Helper()
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = name, partitions, 1
	for _, s := range append([]string{"retention.ms=-1"}, settings...) {
		k, v, _ := strings.Cut(s, "=")
		setting := kmsg.NewCreateTopicsRequestTopicConfig()
		setting.Name, setting.Value = k, &v
		topic.Configs = append(topic.Configs, setting)
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = append(req.Topics, topic)
	resp, err := req.RequestWith(w.ctx, w.kafka)
	w.must(err)
	if code := resp.Topics[0].ErrorCode; code != 0 {
		w.t.Fatalf("creating %s: error %d", name, code)
	}
	w.ids[name] = resp.Topics[0].TopicID
}

// records returns records for a partition, with different combinations of key, value and
// headers.
func records(topic string, partition int32) []*kgo.Record {
	all := []*kgo.Record{
		{Key: []byte("key"), Value: []byte(strings.Repeat("value of "+topic+" ", 20)), Headers: []kgo.RecordHeader{{Key: "a", Value: []byte("1")}, {Key: "a", Value: nil}}},
		{Key: nil, Value: []byte{0, 0xff}},
		{Key: []byte{}, Value: nil},
	}
	for i, r := range all {
		r.Topic, r.Partition, r.Timestamp = topic, partition, then.Add(time.Duration(i)*time.Second)
	}
	return all
}

// topics creates one topic per codec, and more to cover topic settings and operations.
func (w *world) topics(era string) {
	w.t.Helper()
	for _, x := range []struct {
		name  string
		codec kgo.CompressionCodec
	}{
		{"none", kgo.NoCompression()},
		{"gzip", kgo.GzipCompression()},
		{"snappy", kgo.SnappyCompression()},
		{"lz4", kgo.Lz4Compression()},
		{"zstd", kgo.ZstdCompression()},
	} {
		topic := era + "." + x.name
		w.createTopic(topic, 2)
		c := w.client(kgo.ProducerBatchCompression(x.codec), kgo.RecordPartitioner(kgo.ManualPartitioner()))
		w.must(c.ProduceSync(w.ctx, records(topic, 0)...).FirstErr())
		w.must(c.ProduceSync(w.ctx, records(topic, 1)[:1]...).FirstErr())
	}
	settings := era + ".settings"
	w.createTopic(settings, 1, "retention.bytes=123456789", "segment.ms=3600000",
		"compression.type=lz4", "message.timestamp.type=LogAppendTime")
	w.must(w.kafka.ProduceSync(w.ctx, records(settings, 0)...).FirstErr())
	w.cli("topic", "alter", settings, "--config", "max.message.bytes=54321", "--partitions", "3")

	trimmed := era + ".trimmed"
	w.createTopic(trimmed, 1)
	w.must(w.kafka.ProduceSync(w.ctx, records(trimmed, 0)...).FirstErr())
	w.cli("topic", "trim", trimmed, "--before", "2")

	w.createTopic(era+".deleted", 1)
	w.must(w.kafka.ProduceSync(w.ctx, records(era+".deleted", 0)...).FirstErr())
	w.cli("topic", "delete", era+".deleted")
}

// table fills a compacted topic and waits for compaction.
func (w *world) table(era string) {
	w.t.Helper()
	topic := era + ".table"
	w.createTopic(topic, 1, "cleanup.policy=compact", "segment.bytes=1048576", "min.cleanable.dirty.ratio=0.01")
	large := strings.Repeat("0", 200<<10)
	for round := range 8 {
		for _, key := range []string{"a", "b", "c"} {
			value := []byte(fmt.Sprintf("%s in round %d %s", key, round, large))
			if key == "c" && round > 0 {
				value = nil
			}
			w.must(w.kafka.ProduceSync(w.ctx, &kgo.Record{Topic: topic, Key: []byte(key), Value: value, Timestamp: then}).FirstErr())
		}
	}
	w.until("compaction of "+topic, func() bool {
		c := w.client(kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
		defer c.Close()
		fetches := c.PollFetches(w.ctx)
		w.must(fetches.Err())
		return fetches.Records()[0].Offset > 3
	})
}

// commit commits offsets of a group without members: one for each partition.
func (w *world) commit(group, topic, note string, offsets ...int64) {
	w.t.Helper()
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group, req.Generation = group, -1
	t := kmsg.NewOffsetCommitRequestTopic()
	t.Topic, t.TopicID = topic, w.ids[topic]
	for i, offset := range offsets {
		p := kmsg.NewOffsetCommitRequestTopicPartition()
		p.Partition, p.Offset, p.LeaderEpoch, p.Metadata = int32(i), offset, 0, &note
		t.Partitions = append(t.Partitions, p)
	}
	req.Topics = append(req.Topics, t)
	resp, err := req.RequestWith(w.ctx, w.kafka)
	w.must(err)
	for _, p := range resp.Topics[0].Partitions {
		if p.ErrorCode != 0 {
			w.t.Fatalf("committing: error %d", p.ErrorCode)
		}
	}
}

// groups commits offsets, with and without members.
func (w *world) groups(era string) {
	w.t.Helper()
	topic := era + ".none"
	w.commit(era+".plain", topic, "half way", 2, 1)
	w.commit(era+".plain", era+".lz4", "", 0)
	w.commit(era+".gone", topic, "", 1)

	// A static member, which is still in the group when the server stops.
	member := w.client(kgo.ConsumerGroup(era+".members"), kgo.InstanceID(era+"-member"), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit(),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.Balancers(kgo.RangeBalancer()), kgo.SessionTimeout(5*time.Minute))
	for n := 0; n < 4; {
		fetches := member.PollFetches(w.ctx)
		w.must(fetches.Err())
		n += fetches.NumRecords()
	}
	note := "by a member"
	w.must(member.CommitUncommittedOffsets(kgo.PreCommitFnContext(w.ctx, func(req *kmsg.OffsetCommitRequest) error {
		for i := range req.Topics[0].Partitions {
			req.Topics[0].Partitions[i].Metadata = &note
		}
		return nil
	})))
}

// transactions commits one transaction, aborts one, and leaves one open.
func (w *world) transactions(era string) {
	w.t.Helper()
	topic := era + ".transactions"
	w.createTopic(topic, 1)
	for _, x := range []struct {
		name string
		end  []kgo.TransactionEndTry
	}{
		{"committed", []kgo.TransactionEndTry{kgo.TryCommit}},
		{"aborted", []kgo.TransactionEndTry{kgo.TryAbort}},
		{"twice", []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit}},
		{"open", nil},
	} {
		w.commit(era+"."+x.name, topic, "before", 0)
		c := w.client(kgo.TransactionalID(era+"."+x.name), kgo.TransactionTimeout(15*time.Minute), kgo.RecordPartitioner(kgo.ManualPartitioner()))
		for i := range max(len(x.end), 1) {
			w.must(c.BeginTransaction())
			w.must(c.ProduceSync(w.ctx, &kgo.Record{Topic: topic, Value: fmt.Appendf(nil, "%s %d", x.name, i), Timestamp: then}).FirstErr())
			w.commitWithin(c, era+"."+x.name, topic)
			if i < len(x.end) {
				w.must(c.EndTransaction(w.ctx, x.end[i]))
			}
		}
	}
	w.must(w.kafka.ProduceSync(w.ctx, &kgo.Record{Topic: topic, Value: []byte("no transaction"), Timestamp: then}).FirstErr())
}

// commitWithin commits a group's offset within the client's open transaction. The group has the
// same name as the transactional id.
func (w *world) commitWithin(c *kgo.Client, name, topic string) {
	w.t.Helper()
	id, epoch, err := c.ProducerID(w.ctx)
	w.must(err)
	add := kmsg.NewPtrAddOffsetsToTxnRequest()
	add.TransactionalID, add.ProducerID, add.ProducerEpoch, add.Group = name, id, epoch, name
	added, err := add.RequestWith(w.ctx, c)
	w.must(err)
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Group, req.Generation = name, id, epoch, name, -1
	t, p := kmsg.NewTxnOffsetCommitRequestTopic(), kmsg.NewTxnOffsetCommitRequestTopicPartition()
	t.Topic, p.Offset = topic, 1
	t.Partitions = append(t.Partitions, p)
	req.Topics = append(req.Topics, t)
	resp, err := req.RequestWith(w.ctx, c)
	w.must(err)
	if code := resp.Topics[0].Partitions[0].ErrorCode; added.ErrorCode != 0 || code != 0 {
		w.t.Fatalf("committing offsets in a transaction: errors %d, %d", added.ErrorCode, code)
	}
}

// cli runs a command that must succeed.
func (w *world) cli(args ...string) {
	w.t.Helper()
	if out, errs, code := w.server.CLI("", args...); code != 0 {
		w.t.Fatalf("polylog %s: %s%s", strings.Join(args, " "), out, errs)
	}
}
