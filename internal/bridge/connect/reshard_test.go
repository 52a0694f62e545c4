package connect_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/connect/convert"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/bridge/connect/rest"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// recorder is a sink that notes its records' values by key.
type recorder struct {
	numbers
	// stalled is a bit set of the partitions that the sink leaves alone.
	stalled atomic.Int32
	// inspect, if set, is called with the result of each Poll.
	inspect func(plugin.SinkTask, []plugin.SinkRecord)
	mu      sync.Mutex
	values  map[string][]string
}

func (r *recorder) class() *plugin.Class {
	r.values = map[string][]string{}
	return &plugin.Class{
		Names:    []string{"Recorder"},
		Sink:     true,
		Defaults: map[string]string{"key.converter": convert.ByteArrayClass, "value.converter": convert.ByteArrayClass},
		New:      func(*plugin.Config, *plugin.Host) (plugin.Connector, error) { return r, nil },
	}
}

func (r *recorder) RunSink(ctx context.Context, task plugin.SinkTask) error {
	for task.Report(nil); ; {
		for i, p := range task.Partitions() {
			task.Pause(i, r.stalled.Load()>>p.Number&1 == 1)
		}
		records, err := task.Poll(ctx, 1000, 10*time.Millisecond)
		if err != nil {
			return err
		}
		r.mu.Lock()
		if r.inspect != nil {
			r.inspect(task, records)
		}
		for i := range records {
			key := string(records[i].Key.Value.Bytes())
			r.values[key] = append(r.values[key], string(records[i].Value.Value.Bytes()))
		}
		r.mu.Unlock()
		for i := range task.Partitions() {
			task.Advance(i, task.Polled(i))
		}
	}
}

// expect checks that each key has the values of the given number of rounds, in order, and forgets them.
func (r *recorder) expect(t *testing.T, rounds int) {
	t.Helper()
	r.mu.Lock()
	defer r.mu.Unlock()
	for key := range streamKeys {
		// A task that is opened again may repeat its last records.
		if got := slices.Compact(r.values[fmt.Sprint(key)]); len(got) != rounds || !slices.IsSorted(got) {
			t.Fatalf("the key %d has the values %.20q", key, got)
		}
	}
	clear(r.values)
}

const streamKeys = 40

func (c *cluster) createStream(shards int32) {
	c.t.Helper()
	c.must(broker.Await(func(done func(error)) {
		c.broker.Metadata.CreateTopics(shard.NoClient, []metadata.NewTopic{{Name: "stream", Partitions: shards, Replication: -1}}, false,
			func(results []metadata.TopicResult) { done(results[0].Err) })
	}))
}

// putRound gives every key a record with the value.
func (c *cluster) putRound(value string) {
	c.t.Helper()
	stream, batches := c.broker.Metadata.TopicOf("", "stream"), map[*topic.KinesisShard]*record.Builder{}
	for n := range streamKeys {
		key := fmt.Append(nil, n)
		s := stream.KinesisShardOf(key)
		if batches[s] == nil {
			batches[s] = new(record.Builder)
		}
		batches[s].Add(record.Record{Timestamp: record.NoTimestamp, Key: key, Value: []byte(value)})
	}
	for s, b := range batches {
		batch, err := b.Batch()
		c.must(err)
		c.must(broker.Await(func(done func(error)) {
			stream.AppendTo(s, &shard.Append{Batch: batch, Done: func(a *shard.Append) { done(a.Err) }})
			c.broker.Help()
		}))
	}
}

func (c *cluster) scale(shards int) {
	c.t.Helper()
	stream := c.broker.Metadata.TopicOf("", "stream")
	cmd := &topic.Reshard{UUID: stream.UUID, Next: stream.Lineage().Next(), Steps: stream.Lineage().Scale(shards)}
	_, err := broker.AwaitValue(func(done func(*shard.Topic, error)) { c.broker.Metadata.Reshard(shard.NoClient, cmd, done) })
	c.must(err)
}

func TestSinkKeepsEachKeysOrderAcrossReshards(t *testing.T) {
	c, ctx := start(t), t.Context()
	c.createStream(2)
	c.recorder.stalled.Store(1 << 1)
	x := c.put("Recorder", "topics=stream")
	c.await(x, `"healthy":true`)
	c.putRound("0")
	// The merged shard stays empty, so its children must wait for their grandparent in partition 1.
	c.scale(1)
	for round, shards := range []int{4, 3, 1, 2} {
		c.scale(shards)
		c.putRound(fmt.Sprint(round + 1))
	}
	c.awaitValues("1") // keys of partition 0 go on meanwhile
	c.recorder.stalled.Store(0)
	c.await(x, `"lag":0`)
	c.recorder.expect(t, 5)

	c.must(c.Delete(ctx, "", "Recorder", true))
	x = c.put("Recorder", "topics=stream")
	c.await(x, `"lag":0`)
	c.recorder.expect(t, 5)
}

// awaitValues waits until the recorder has seen a value.
func (c *cluster) awaitValues(value string) {
	seen := make(chan struct{})
	note := sync.OnceFunc(func() { close(seen) })
	c.recorder.mu.Lock()
	c.recorder.inspect = func(plugin.SinkTask, []plugin.SinkRecord) {
		for _, values := range c.recorder.values {
			if slices.Contains(values, value) {
				note()
			}
		}
	}
	c.recorder.mu.Unlock()
	select {
	case <-seen:
	case <-time.After(time.Minute):
		c.t.Fatalf("no key has the value %s", value)
	}
}

func TestLatestSkipsNothingOfLaterTopicsAndShards(t *testing.T) {
	c, ctx := start(t), t.Context()
	x := c.put("Recorder", "topics=stream consumer.override.auto.offset.reset=latest")
	c.await(x, "does not exist")
	c.createStream(1)
	c.putRound("0")
	c.await(x, `"healthy":true`, `"lag":0`, `"records":40`)
	c.must(c.SetState(ctx, x, rest.Paused))
	c.scale(4)
	c.putRound("1")
	c.must(c.SetState(ctx, x, rest.Running))
	c.await(x, `"healthy":true`, `"lag":0`)
	c.recorder.expect(t, 2)
}

func TestSinkUsesOnlySpareMemory(t *testing.T) {
	c, ctx := start(t), t.Context()
	c.createStream(1)
	const size = 10 << 10
	c.putRound(strings.Repeat("x", size))
	read := func() (most int, charged int64, reserved bool) {
		c.recorder.mu.Lock()
		c.recorder.inspect = func(task plugin.SinkTask, records []plugin.SinkRecord) {
			if _, answers := c.budget.Usage(); len(records) > most {
				most, charged, reserved = len(records), answers.Reserved, task.Reserve(1<<20)
			}
		}
		c.recorder.mu.Unlock()
		c.await(c.put("Recorder", "topics=stream"), `"lag":0`)
		c.must(c.Delete(ctx, "", "Recorder", true))
		c.recorder.expect(t, 1)
		return most, charged, reserved
	}
	if most, charged, reserved := read(); most != streamKeys || charged < streamKeys*size || !reserved {
		t.Errorf("with spare memory: a poll has %d records and is charged %d bytes; buffers are granted: %v", most, charged, reserved)
	}
	other := c.budget.Open("another client", nil, func() {})
	defer other.Close()
	all := other.Answers.NewReservation()
	all.Resize(int(c.budget.Limit()))
	if most, _, reserved := read(); most > 4 || reserved {
		t.Errorf("without spare memory: a poll has %d records; buffers are granted: %v", most, reserved)
	}
}
