package aws

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kinesis"
	"github.com/aws/aws-sdk-go-v2/service/kinesis/types"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/polylog-mq/polylog/test/harness"
	"github.com/polylog-mq/polylog/test/streams"
)

// TestReshardsOverCrashes kills the server while writers put and the stream is scaled.
func TestReshardsOverCrashes(t *testing.T) {
	s := harness.Start(t)
	c := streams.Client(s)
	streams.Create(t, c, 2)
	load := streams.NewLoad()
	for _, shards := range []int32{3, 1, 4} {
		stop := load.Start(t, c)
		load.Await(t, 5)
		streams.Scale(t, c, shards)
		load.Await(t, 5)
		var scaling sync.WaitGroup
		scaling.Go(func() {
			for n := int32(0); n < 50 && streams.TryScale(t, c, 2+n%2) == nil; n++ {
			}
		})
		load.Await(t, 5)
		s.Kill()
		scaling.Wait()
		stop()
		s.Restart()
		c = streams.Client(s)
	}
	load.Check(t, c)
}

// TestKafkaGroupOverReshards: a consumer group gets every record that is put before, during
// and after a split and a merge, and no put fails.
func TestKafkaGroupOverReshards(t *testing.T) {
	s := harness.Start(t)
	c := streams.Client(s)
	streams.Create(t, c, 2)
	k, err := kgo.NewClient(kgo.SeedBrokers(s.Kafka()), kgo.ConsumerGroup("g"), kgo.ConsumeTopics(streams.Name),
		kgo.MetadataMinAge(50*time.Millisecond), kgo.MetadataMaxAge(100*time.Millisecond),
		kgo.HeartbeatInterval(100*time.Millisecond), kgo.FetchMaxWait(100*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	load, read, partitions := streams.NewLoad(), map[string]bool{}, map[int32]bool{}
	for _, shards := range []int32{2, 4, 1, 3} {
		stop := load.Start(t, c)
		load.Await(t, 5)
		streams.Scale(t, c, shards)
		load.Await(t, 20)
		stop()
		for len(read) < load.Sent() {
			fetches := k.PollFetches(ctx)
			if err := fetches.Err(); err != nil {
				t.Fatalf("with %d of %d records: %v", len(read), load.Sent(), err)
			}
			fetches.EachRecord(func(r *kgo.Record) { read[string(r.Key)+"="+string(r.Value)], partitions[r.Partition] = true, true })
		}
	}
	if acknowledged := load.Check(t, c); acknowledged != len(read) || len(partitions) != 4 {
		t.Errorf("%d records were acknowledged, and %d read from %d partitions", acknowledged, len(read), len(partitions))
	}
}

func TestKafkaProducersAndMerges(t *testing.T) {
	s := harness.Start(t)
	c := streams.Client(s)
	streams.Create(t, c, 3)
	streams.Scale(t, c, 2)
	k, err := kgo.NewClient(kgo.SeedBrokers(s.Kafka()), kgo.DefaultProduceTopic(streams.Name), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	resting := 0
	for p := range int32(3) {
		switch err := k.ProduceSync(t.Context(), &kgo.Record{Partition: p, Value: []byte("v")}).FirstErr(); {
		case errors.Is(err, kerr.PolicyViolation):
			resting++
		case err != nil:
			t.Fatal(err)
		}
	}
	s.Stop()
	s.Restart()
	c = streams.Client(s)
	if got := streams.ReadAll(t, c); resting != 1 || len(got) != 2 || got[0].PartitionKey != nil || string(got[0].Data) != "v" {
		t.Errorf("%d partitions rest, and Kinesis reads %v", resting, got)
	}
	if err := streams.TryScale(t, c, 1); !errors.As(err, new(*types.ResourceInUseException)) {
		t.Errorf("a merge of shards that Kafka writes to: %v", err)
	}
}

// A stream of one shard is also a queue, and both protocols keep their own tags on it.
func TestStreamAsQueue(t *testing.T) {
	s := harness.Start(t)
	c, q, name := streams.Client(s), client(s), aws.String(streams.Name)
	streams.Create(t, c, 1)
	for _, key := range []string{"a", "b"} {
		_, err := c.AddTagsToStream(t.Context(), &kinesis.AddTagsToStreamInput{StreamName: name, Tags: map[string]string{key: "stream"}})
		_, other := q.TagQueue(t.Context(), &sqs.TagQueueInput{QueueUrl: name, Tags: map[string]string{key: "queue"}})
		if err != nil || other != nil {
			t.Fatal(err, other)
		}
	}
	ofStream, err := c.ListTagsForStream(t.Context(), &kinesis.ListTagsForStreamInput{StreamName: name})
	ofQueue, other := q.ListQueueTags(t.Context(), &sqs.ListQueueTagsInput{QueueUrl: name})
	if err != nil || other != nil || len(ofStream.Tags) != 2 ||
		*ofStream.Tags[0].Value != "stream" || fmt.Sprint(ofQueue.Tags) != "map[a:queue b:queue]" {
		t.Errorf("%+v, %v; %+v, %v", ofStream, err, ofQueue, other)
	}
	send(t, q, *name, "job")
	if got := streams.ReadAll(t, c); len(got) != 1 || string(got[0].Data) != "job" {
		t.Errorf("Kinesis reads %v", got)
	}
}

// TestSubscribeToShard reads a shard to its end over HTTP/2.
func TestSubscribeToShard(t *testing.T) {
	c := streams.Client(harness.Start(t))
	streams.Create(t, c, 1)
	registered, err := c.RegisterStreamConsumer(t.Context(), &kinesis.RegisterStreamConsumerInput{
		StreamARN: new("arn:aws:kinesis:eu-west-1:000000000000:stream/" + streams.Name), ConsumerName: new("reader"),
	})
	if err != nil {
		t.Fatal(err)
	}
	h2 := &http.Transport{Protocols: new(http.Protocols)}
	h2.Protocols.SetUnencryptedHTTP2(true)
	defer h2.CloseIdleConnections()
	out, err := c.SubscribeToShard(t.Context(), &kinesis.SubscribeToShardInput{
		ConsumerARN:      registered.Consumer.ConsumerARN,
		ShardId:          new("shardId-000000000000"),
		StartingPosition: &types.StartingPosition{Type: "LATEST"},
	}, func(o *kinesis.Options) { o.HTTPClient = harness.AWSTransport{RoundTripper: h2} })
	if err != nil {
		t.Fatal(err)
	}
	var want, got []string
	for i := range 20 {
		put, err := c.PutRecord(t.Context(), &kinesis.PutRecordInput{
			StreamName:   new(streams.Name),
			PartitionKey: new("k"),
			Data:         []byte(strconv.Itoa(i)),
		})
		if err != nil {
			t.Fatal(err)
		}
		want = append(want, *put.SequenceNumber+strconv.Itoa(i))
	}
	streams.Scale(t, c, 2)
	var last types.SubscribeToShardEvent
	for e := range out.GetStream().Events() {
		last = e.(*types.SubscribeToShardEventStreamMemberSubscribeToShardEvent).Value
		for _, r := range last.Records {
			got = append(got, *r.SequenceNumber+string(r.Data))
		}
	}
	if err := out.GetStream().Close(); err != nil || !slices.Equal(got, want) ||
		len(last.ChildShards) != 2 || last.ContinuationSequenceNumber != nil {
		t.Errorf("%d of %d records, and at last %+v: %v", len(got), len(want), last, err)
	}
}
