package mirror

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/test/harness"
)

// name is the name of the tests' mirror.
const name = "old"

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// await polls until problem returns "", and fails with the last problem after two minutes.
func await(t *testing.T, problem func() string) {
	t.Helper()
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	limit := time.After(2 * time.Minute)
	for last := problem(); last != ""; last = problem() {
		select {
		case <-tick.C:
		case <-limit:
			t.Fatalf("waited in vain: %s", last)
		}
	}
}

// unless returns a problem for await.
func unless(holds bool, format string, args ...any) string {
	if holds {
		return ""
	}
	return fmt.Sprintf(format, args...)
}

// node is a Polylog server.
type node struct {
	*harness.Server
	t *testing.T
}

func start(t *testing.T, flags ...string) node { return node{harness.Start(t, flags...), t} }

// run runs a command that must succeed, and returns its output.
func (n node) run(command string, more ...string) string {
	n.t.Helper()
	return n.pipe("", command, more...)
}

func (n node) pipe(stdin, command string, more ...string) string {
	n.t.Helper()
	out, errs, code := n.CLI(stdin, append(strings.Fields(command), more...)...)
	if code != 0 {
		n.t.Fatalf("polylog %s: exit code %d: %s%s", command, code, out, errs)
	}
	return out
}

// prints runs a command that must succeed and print a text.
func (n node) prints(want, command string, more ...string) {
	n.t.Helper()
	if out := n.run(command, more...); !strings.Contains(out, want) {
		n.t.Errorf("polylog %s %v prints no %q:\n%s", command, more, want, out)
	}
}

// backup copies the node's data folder, and returns a function that puts the copy back.
func (n node) backup() (restore func()) {
	n.Stop()
	older := n.t.TempDir()
	check(n.t, os.CopyFS(older, os.DirFS(n.Data())))
	n.Restart()
	return func() {
		n.Stop()
		check(n.t, errors.Join(os.RemoveAll(n.Data()), os.CopyFS(n.Data(), os.DirFS(older))))
		n.Restart()
	}
}

// refuses runs a command that must fail with a text, and returns all that it has printed.
func (n node) refuses(want, command string, more ...string) string {
	n.t.Helper()
	out, errs, code := n.CLI("x\n", append(strings.Fields(command), more...)...)
	if code == 0 || !strings.Contains(out+errs, want) {
		n.t.Errorf("polylog %s %v: exit code %d, want a failure with %q: %s%s", command, more, code, want, out, errs)
	}
	return out + errs
}

// call sends an HTTP request. A body that does not start with a brace is a form.
func (n node) call(method, path, body string) (status int, response string) {
	n.t.Helper()
	req, err := http.NewRequest(method, n.HTTP()+path, strings.NewReader(body))
	check(n.t, err)
	if !strings.HasPrefix(body, "{") {
		req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	req.Close = true
	resp, err := http.DefaultClient.Do(req)
	check(n.t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	check(n.t, err)
	return resp.StatusCode, string(text)
}

// shows fails unless a response has the status 200 and all given texts.
func (n node) shows(method, path, body string, want ...string) string {
	n.t.Helper()
	status, text := n.call(method, path, body)
	for _, w := range want {
		if status != http.StatusOK || !strings.Contains(text, w) {
			n.t.Errorf("%s %s: status %d, and no %q in:\n%s", method, path, status, w, text)
		}
	}
	return text
}

func (n node) status() (m apitypes.Mirror) {
	n.t.Helper()
	check(n.t, json.Unmarshal([]byte(n.shows("GET", "/v1/mirrors/"+name, "", name)), &m))
	return m
}

// awaitTopic waits until a topic of the mirror is in a state, with a remark that contains a text.
func (n node) awaitTopic(topic, state, remark string) {
	n.t.Helper()
	await(n.t, func() string {
		m := n.status()
		return unless(slices.ContainsFunc(m.Topics, func(x apitypes.MirrorTopic) bool {
			return x.Name == topic && x.State == state && strings.Contains(x.Remark(), remark)
		}), "%s is not %s with %q: %+v", topic, state, remark, m)
	})
}

// awaitOffsets waits until the mirror has applied offsets that it has read after this call.
func (n node) awaitOffsets() {
	n.t.Helper()
	now := time.Now()
	await(n.t, func() string {
		m := n.status()
		return unless(m.OffsetsAt != nil && m.OffsetsAt.After(now), "the offsets are old: %+v", m)
	})
}

// awaitItems waits until the mirror has applied all items that it has read after this call.
func (n node) awaitItems() (items *apitypes.MirrorItems) {
	n.t.Helper()
	now := time.Now()
	await(n.t, func() string {
		m := n.status()
		items = m.Items
		return unless(items != nil && items.At != nil && items.At.After(now), "the items are old: %+v", m)
	})
	return items
}

// client is a Kafka client that connects to one address, whatever the server advertises.
type client struct {
	*kgo.Client
	t *testing.T
}

func connect(t *testing.T, address string, opts ...kgo.Opt) client {
	c, err := kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(address), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(50 * time.Millisecond),
		kgo.Dialer(func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, address)
		}),
	}, opts...)...)
	check(t, err)
	t.Cleanup(c.Close)
	return client{c, t}
}

// records returns n records with ten keys, spread over some partitions.
func records(topic string, partitions, n int) (all []*kgo.Record) {
	for i := range n {
		all = append(all, &kgo.Record{
			Topic: topic, Partition: int32(i % partitions), Key: fmt.Append(nil, i%10), Value: fmt.Appendf(nil, "%0100d", i),
			Headers: []kgo.RecordHeader{{Key: "n", Value: fmt.Append(nil, i)}},
		})
	}
	return all
}

func (c client) produce(topic string, partitions, n int) {
	c.t.Helper()
	check(c.t, c.ProduceSync(c.t.Context(), records(topic, partitions, n)...).FirstErr())
}

// commit commits an offset of partition 0, with a leader epoch that the copy must drop.
func (c client) commit(group, topic string, offset int64) {
	c.t.Helper()
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group, req.Topics = group, []kmsg.OffsetCommitRequestTopic{{
		Topic: topic, TopicID: c.describe(topic).TopicID,
		Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: offset, LeaderEpoch: 77, Metadata: new("note")}},
	}}
	resp, err := req.RequestWith(c.t.Context(), c)
	check(c.t, err)
	check(c.t, kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode))
}

// committed returns a group's only offset with its epoch and metadata, or "".
func (c client) committed(group string) string {
	c.t.Helper()
	req := kmsg.NewPtrOffsetFetchRequest()
	req.Group = group
	resp, err := req.RequestWith(c.t.Context(), c)
	check(c.t, err)
	if len(resp.Topics) == 0 {
		return ""
	}
	p := resp.Topics[0].Partitions[0]
	return fmt.Sprint(p.Offset, " ", p.LeaderEpoch, " ", *p.Metadata)
}

func (c client) describe(topic string) kmsg.MetadataResponseTopic {
	c.t.Helper()
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
	resp, err := req.RequestWith(c.t.Context(), c)
	check(c.t, err)
	return resp.Topics[0]
}

// partitionLog is all that a consumer can see of a partition, except for leader epochs.
type partitionLog struct {
	start, stable, end int64
	batches            [][]byte
	records            int
}

func (c client) read(topic *kmsg.MetadataResponseTopic, partition int32) (l partitionLog) {
	c.t.Helper()
	list := kmsg.NewPtrListOffsetsRequest()
	list.Topics = []kmsg.ListOffsetsRequestTopic{{
		Topic: *topic.Topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Partition: partition, CurrentLeaderEpoch: -1, Timestamp: -2}},
	}}
	listed, err := list.RequestWith(c.t.Context(), c)
	check(c.t, err)
	for next := listed.Topics[0].Partitions[0].Offset; ; {
		req, want := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
		want.Partition, want.FetchOffset, want.PartitionMaxBytes = partition, next, 8<<20
		req.Topics = []kmsg.FetchRequestTopic{{Topic: *topic.Topic, TopicID: topic.TopicID, Partitions: []kmsg.FetchRequestTopicPartition{want}}}
		resp, err := c.SeedBrokers()[0].RetriableRequest(c.t.Context(), req) // the server may have restarted
		check(c.t, err)
		p := resp.(*kmsg.FetchResponse).Topics[0].Partitions[0]
		l.start, l.stable, l.end = p.LogStartOffset, p.LastStableOffset, p.HighWatermark
		_ = record.Walk(p.RecordBatches, func(batch []byte, h record.Header) error { // the last batch may be cut
			record.SetEpoch(batch, 0)
			l.batches, l.records, next = append(l.batches, batch), l.records+int(h.Count), int64(h.LastOffset()+1)
			return nil
		})
		if len(p.RecordBatches) == 0 {
			return l
		}
	}
}

// awaitEqual waits until the copy of a topic equals its source batch for batch.
func awaitEqual(source, target client, topic string) {
	source.t.Helper()
	await(source.t, func() string {
		from, to := source.describe(topic), target.describe(topic)
		if len(from.Partitions) == 0 || len(from.Partitions) != len(to.Partitions) {
			return fmt.Sprintf("%s has %d partitions, and its copy %d", topic, len(from.Partitions), len(to.Partitions))
		}
		for p := range int32(len(from.Partitions)) {
			a, b := source.read(&from, p), target.read(&to, p)
			if a.start != b.start || a.stable != b.stable || a.end != b.end || !slices.EqualFunc(a.batches, b.batches, bytes.Equal) {
				return fmt.Sprintf("%s/%d has %d batches in %d-%d-%d, and its copy differs with %d in %d-%d-%d",
					topic, p, len(a.batches), a.start, a.stable, a.end, len(b.batches), b.start, b.stable, b.end)
			}
		}
		return ""
	})
}

// awaitCompacted waits until compaction has removed most records of a topic's first partition.
func (c client) awaitCompacted(topic string) {
	c.t.Helper()
	await(c.t, func() string {
		c.produce(topic, 1, 20)
		l := c.read(new(c.describe(topic)), 0)
		return unless(int64(l.records) < l.end/2, "%s still has %d of %d records", topic, l.records, l.end)
	})
}

// link is a TCP proxy that can be cut.
type link struct {
	address string

	mu    sync.Mutex
	down  bool
	conns []net.Conn
}

// startLinked starts a source that advertises the address of a link.
func startLinked(t *testing.T) (node, *link) {
	l := &link{address: harness.Reserve(t)}
	source := start(t, "--kafka-advertise", l.address)
	listener, err := net.Listen("tcp", l.address)
	check(t, err)
	t.Cleanup(func() { listener.Close() })
	go func(to string) {
		for {
			in, err := listener.Accept()
			if err != nil {
				return
			}
			l.relay(in, to)
		}
	}(source.Kafka())
	return source, l
}

func (l *link) relay(in net.Conn, to string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	out, err := net.Dial("tcp", to)
	if err != nil {
		in.Close()
		return
	}
	l.conns = append(l.conns, in, out)
	for _, pair := range [][2]net.Conn{{in, out}, {out, in}} {
		go func(down bool) {
			if !down {
				io.Copy(pair[0], pair[1])
			}
			pair[0].Close()
		}(l.down)
	}
}

// set breaks all connections, and refuses new ones while the link is down.
func (l *link) set(down bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, c := range l.conns {
		c.Close()
	}
	l.down, l.conns = down, nil
}
