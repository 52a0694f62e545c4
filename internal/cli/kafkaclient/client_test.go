package kafkaclient

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/record"
)

// TestKeyPartitions compares the partitioner with hashes from the Java client's UtilsTest.java.
func TestKeyPartitions(t *testing.T) {
	f := startFake(t, 1)
	f.answer = func(kmsg.Request) kmsg.Response {
		return metadataOf([]*fakeServer{f}, slices.Repeat([]int32{1}, 97)...)
	}
	p, err := connect(t, f).NewProducer(t.Context(), "t", ProducerOptions{Acks: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	for key, hash := range map[string]int32{"21": -973932308, "foobar": -790332482, "a-little-bit-long-string": -985981536, "abc": 479470107} {
		if got, want := p.choose([]byte(key)), hash&0x7fffffff%97; got != want {
			t.Errorf("%s: partition %d, want %d", key, got, want)
		}
	}
}

func TestUnreachable(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	address := ln.Addr().String()
	ln.Close()
	_, err = Connect(context.Background(), Options{Brokers: []string{address}, Timeout: time.Second})
	if !errors.Is(err, ErrUnreachable) || !strings.Contains(err.Error(), address) {
		t.Errorf("got %v", err)
	}
}

func TestSecondAddressIsTried(t *testing.T) {
	f := startFake(t, 1)
	f.answer = func(kmsg.Request) kmsg.Response { return metadataOf([]*fakeServer{f}, 1) }
	c, err := Connect(context.Background(), Options{Brokers: []string{"127.0.0.1:1", f.address()}, Timeout: time.Second})
	if err != nil {
		t.Fatal(err)
	}
	c.Close()
}

// A request that the server does not support fails at once.
func TestUnsupportedRequest(t *testing.T) {
	f := startFake(t, 1)
	f.answer = func(kmsg.Request) kmsg.Response { return metadataOf([]*fakeServer{f}, 1) }
	_, err := kmsg.NewPtrShareFetchRequest().RequestWith(t.Context(), connect(t, f).seeds)
	if !errors.Is(err, UnsupportedVersion.Err()) {
		t.Errorf("got %v", err)
	}
}

// A server without a controller is reported as an outage of the cluster.
func TestNoController(t *testing.T) {
	f := startFake(t, 1)
	f.answer = func(kmsg.Request) kmsg.Response { return metadataOf([]*fakeServer{f}, -1) }
	c := connect(t, f)
	c.opts.Timeout = time.Second
	err := c.CreateTopic(t.Context(), "t", 1, 1, nil, false)
	if _, ok := errors.AsType[*UnavailableError](err); !ok {
		t.Errorf("got %v", err)
	}
}

// fetchFrom returns a fake's answer function for a topic with one partition that holds batch.
func fetchFrom(f *fakeServer, batch []byte, end int64) func(kmsg.Request) kmsg.Response {
	return func(req kmsg.Request) kmsg.Response {
		fetch, ok := req.(*kmsg.FetchRequest)
		if !ok {
			return metadataOf([]*fakeServer{f}, 1)
		}
		p := kmsg.NewFetchResponseTopicPartition()
		p.HighWatermark = end
		if fetch.Topics[0].Partitions[0].FetchOffset < end {
			p.RecordBatches = batch
		}
		return &kmsg.FetchResponse{
			Topics: []kmsg.FetchResponseTopic{{Topic: "t", TopicID: topicID, Partitions: []kmsg.FetchResponseTopicPartition{p}}},
		}
	}
}

// A read ends even if compaction has removed the last records of its range.
func TestReadToCompactedEnd(t *testing.T) {
	batch := batchOf(t, 0, "a")
	binary.BigEndian.PutUint32(batch[23:], 4) // the last offset delta
	binary.BigEndian.PutUint32(batch[17:], crc32.Checksum(batch[21:], crc32.MakeTable(crc32.Castagnoli)))
	f := startFake(t, 1)
	f.answer = fetchFrom(f, batch, 5)
	got := ""
	err := connect(t, f).Read(t.Context(), Reading{
		Topic: Topic{Name: "t", ID: topicID},
		From:  map[int32]int64{0: 0},
		Until: map[int32]int64{0: 5},
	},
		func(d *Delivery) error { got += string(d.Value); return nil })
	if err != nil || got != "a" {
		t.Errorf("got %q, %v", got, err)
	}
}

// A read fails when its server stays down for the timeout.
func TestReadGivesUp(t *testing.T) {
	f := startFake(t, 1)
	f.answer = fetchFrom(f, batchOf(t, 0, "a"), 1)
	c := connect(t, f)
	c.opts.Timeout = time.Second
	err := c.Read(t.Context(), Reading{Topic: Topic{Name: "t", ID: topicID}, From: map[int32]int64{0: 0}}, func(*Delivery) error {
		f.ln.Close()
		f.hangUp()
		return nil
	})
	if !errors.Is(err, ErrUnreachable) {
		t.Errorf("got %v", err)
	}
}

// Connecting to an HTTP port gives a hint.
func TestNotKafka(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	go func() {
		nc, err := ln.Accept()
		if err == nil {
			fmt.Fprint(nc, "HTTP/1.1 400 Bad Request\r\n\r\n")
			nc.Close()
		}
	}()
	_, err = Connect(context.Background(), Options{Brokers: []string{ln.Addr().String()}, Timeout: time.Second})
	if err == nil || !strings.Contains(err.Error(), "is this a Kafka port?") {
		t.Errorf("got %v", err)
	}
}

// produceAnswer returns a response with the same error code for every partition of req.
func produceAnswer(req *kmsg.ProduceRequest, code int16) *kmsg.ProduceResponse {
	resp := req.ResponseKind().(*kmsg.ProduceResponse)
	for _, t := range req.Topics {
		rt := kmsg.NewProduceResponseTopic()
		rt.Topic, rt.TopicID = t.Topic, t.TopicID
		for _, p := range t.Partitions {
			rp := kmsg.NewProduceResponseTopicPartition()
			rp.Partition, rp.ErrorCode = p.Partition, code
			rt.Partitions = append(rt.Partitions, rp)
		}
		resp.Topics = append(resp.Topics, rt)
	}
	return resp
}

// After a leader change and a broken connection, each retry carries the same sequence number.
func TestRetryRepeatsTheSameBatch(t *testing.T) {
	one, two := startFake(t, 1), startFake(t, 2)
	servers := []*fakeServer{one, two}
	leader, tries := int32(1), 0
	answer := func(req kmsg.Request) kmsg.Response {
		switch req := req.(type) {
		case *kmsg.MetadataRequest:
			return metadataOf(servers, leader)
		case *kmsg.InitProducerIDRequest:
			resp := req.ResponseKind().(*kmsg.InitProducerIDResponse)
			resp.ProducerID, resp.ProducerEpoch = 77, 3
			return resp
		case *kmsg.ProduceRequest:
			tries++
			switch tries {
			case 1:
				return produceAnswer(req, 6) // NOT_LEADER_OR_FOLLOWER
			case 2:
				return nil // close the connection
			case 3:
				return produceAnswer(req, 46) // DUPLICATE_SEQUENCE_NUMBER
			}
			return produceAnswer(req, 0)
		}
		return nil
	}
	one.answer = func(req kmsg.Request) kmsg.Response {
		resp := answer(req)
		if _, ok := req.(*kmsg.ProduceRequest); ok {
			leader = 2
		}
		return resp
	}
	two.answer = answer
	c := connect(t, one)
	acked := 0
	p, err := c.NewProducer(context.Background(), "t", ProducerOptions{Acks: -1, Delivered: func(n int) { acked += n }})
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	add := func(values ...string) {
		t.Helper()
		for _, v := range values {
			if err := p.Add(context.Background(), record.Record{Value: []byte(v)}, -1); err != nil {
				t.Fatal(err)
			}
		}
		if err := p.Flush(context.Background()); err != nil {
			t.Fatal(err)
		}
	}
	add("a", "b")
	add("c")
	if acked != 3 {
		t.Errorf("%d records acknowledged, want 3", acked)
	}
	requests := append(one.requests(kmsg.Produce), two.requests(kmsg.Produce)...)
	wantSequence := []int32{0, 0, 0, 2}
	if len(requests) != len(wantSequence) {
		t.Fatalf("%d tries, want %d", len(requests), len(wantSequence))
	}
	for i, r := range requests {
		h, err := record.Validate(r.(*kmsg.ProduceRequest).Topics[0].Partitions[0].Records, record.Checks{Produced: true})
		if err != nil || h.BaseSequence != wantSequence[i] || h.ProducerID != 77 || h.ProducerEpoch != 3 {
			t.Errorf("try %d: %v, %v; want sequence %d", i, h, err, wantSequence[i])
		}
	}
}

func TestFinalErrorIsNotRetried(t *testing.T) {
	f := startFake(t, 1)
	f.answer = func(req kmsg.Request) kmsg.Response {
		if p, ok := req.(*kmsg.ProduceRequest); ok {
			return produceAnswer(p, 10)
		}
		return metadataOf([]*fakeServer{f}, 1)
	}
	c := connect(t, f)
	p, err := c.NewProducer(context.Background(), "t", ProducerOptions{Acks: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	if err := p.Add(context.Background(), record.Record{Value: []byte("x")}, 0); err != nil {
		t.Fatal(err)
	}
	err = p.Flush(context.Background())
	if err == nil || !strings.Contains(err.Error(), "partition 0: the record is larger than the topic's max.message.bytes (MESSAGE_TOO_LARGE)") {
		t.Errorf("got %v", err)
	}
	if n := len(f.requests(kmsg.Produce)); n != 1 {
		t.Errorf("%d tries, want 1", n)
	}
	if err := p.Add(context.Background(), record.Record{}, 5); err == nil || !strings.Contains(err.Error(), "has no partition 5") {
		t.Errorf("a partition too many: %v", err)
	}
}

// batchOf builds a batch of values that starts at offset base.
func batchOf(t *testing.T, base record.Offset, values ...string) []byte {
	t.Helper()
	var b record.Builder
	h := record.Template(record.None)
	h.BaseOffset = base
	b.Reset(h)
	for _, v := range values {
		b.Add(record.Record{Value: []byte(v)})
	}
	bytes, err := b.AppendTo(nil)
	if err != nil {
		t.Fatal(err)
	}
	return bytes
}

// TestRead reads two partitions from two servers, starting and ending inside a batch, with one
// retriable error.
func TestRead(t *testing.T) {
	one, two := startFake(t, 1), startFake(t, 2)
	servers := []*fakeServer{one, two}
	logs := map[int32][]byte{
		0: append(batchOf(t, 0, "a0", "a1", "a2"), batchOf(t, 3, "a3", "a4", "a5")...),
		1: batchOf(t, 0, "b0", "b1"),
	}
	failures := 1
	answer := func(req kmsg.Request) kmsg.Response {
		f, ok := req.(*kmsg.FetchRequest)
		if !ok {
			return metadataOf(servers, 1, 2)
		}
		resp := f.ResponseKind().(*kmsg.FetchResponse)
		topic := kmsg.FetchResponseTopic{Topic: "t", TopicID: topicID}
		for _, p := range f.Topics[0].Partitions {
			rp := kmsg.NewFetchResponseTopicPartition()
			rp.Partition, rp.RecordBatches = p.Partition, []byte{}
			_ = record.Walk(logs[p.Partition], func(b []byte, h record.Header) error {
				if int64(h.LastOffset()) >= p.FetchOffset && len(rp.RecordBatches) == 0 {
					rp.RecordBatches = b
				}
				return nil
			})
			if p.Partition == 0 && failures > 0 {
				failures--
				rp.ErrorCode = 75 // UNKNOWN_LEADER_EPOCH
			}
			topic.Partitions = append(topic.Partitions, rp)
		}
		resp.Topics = append(resp.Topics, topic)
		return resp
	}
	one.answer, two.answer = answer, answer
	c := connect(t, one)
	topic, err := c.Topic(context.Background(), "t", false)
	if err != nil {
		t.Fatal(err)
	}
	got := map[int32]string{}
	idle := 0
	err = c.Read(context.Background(), Reading{
		Topic: topic, From: map[int32]int64{0: 1, 1: 0}, Until: map[int32]int64{0: 5, 1: 2},
		Idle: func() error { idle++; return nil },
	}, func(d *Delivery) error {
		got[d.Partition] += fmt.Sprintf("%d=%s ", d.Offset, d.Value)
		return nil
	})
	if err != nil || got[0] != "1=a1 2=a2 3=a3 4=a4 " || got[1] != "0=b0 1=b1 " || idle == 0 {
		t.Errorf("got %v, %v, idle %d", got, err, idle)
	}
	stop := errors.New("stop")
	err = c.Read(context.Background(), Reading{Topic: topic, From: map[int32]int64{0: 0}}, func(*Delivery) error { return stop })
	if !errors.Is(err, stop) {
		t.Errorf("an error of the caller's: %v", err)
	}
}

// If one partition refuses and another needs a retry, the result still lists those that
// succeeded.
func TestDeleteRecordsInPart(t *testing.T) {
	f := startFake(t, 1)
	asked := map[int32]int{}
	f.answer = func(req kmsg.Request) kmsg.Response {
		d, ok := req.(*kmsg.DeleteRecordsRequest)
		if !ok {
			return metadataOf([]*fakeServer{f}, 1, 1, 1)
		}
		resp := d.ResponseKind().(*kmsg.DeleteRecordsResponse)
		topic := kmsg.DeleteRecordsResponseTopic{Topic: "t"}
		for _, p := range d.Topics[0].Partitions {
			rp := kmsg.NewDeleteRecordsResponseTopicPartition()
			rp.Partition, rp.LowWatermark = p.Partition, p.Offset
			asked[p.Partition]++
			switch {
			case p.Partition == 1:
				rp.ErrorCode = 44 // POLICY_VIOLATION
			case p.Partition == 2 && asked[2] == 1:
				rp.ErrorCode = 6 // NOT_LEADER_OR_FOLLOWER
			}
			topic.Partitions = append(topic.Partitions, rp)
		}
		resp.Topics = append(resp.Topics, topic)
		return resp
	}
	c := connect(t, f)
	topic, err := c.Topic(context.Background(), "t", false)
	if err != nil {
		t.Fatal(err)
	}
	kept, err := c.DeleteRecords(context.Background(), topic, map[int32]int64{0: 5, 1: 6, 2: 7})
	if !errors.Is(err, PolicyViolation.Err()) || !strings.Contains(err.Error(), "partition 1 at offset 6: ") {
		t.Errorf("got %v", err)
	}
	if !maps.Equal(kept, map[int32]int64{0: 5, 2: 7}) || !maps.Equal(asked, map[int32]int{0: 1, 1: 1, 2: 2}) {
		t.Errorf("kept %v after %v requests", kept, asked)
	}
}

// The error names the partitions whose offsets were not committed.
func TestSeekGroupInPart(t *testing.T) {
	f := startFake(t, 1)
	var codes map[int32]int16
	f.answer = func(req kmsg.Request) kmsg.Response {
		switch req := req.(type) {
		case *kmsg.FindCoordinatorRequest:
			resp := req.ResponseKind().(*kmsg.FindCoordinatorResponse)
			resp.NodeID, resp.Host, resp.Port = 1, "127.0.0.1", f.port()
			resp.Coordinators = []kmsg.FindCoordinatorResponseCoordinator{{Key: "g", NodeID: 1, Host: resp.Host, Port: resp.Port}}
			return resp
		case *kmsg.OffsetCommitRequest:
			resp := req.ResponseKind().(*kmsg.OffsetCommitResponse)
			topic := kmsg.NewOffsetCommitResponseTopic()
			topic.Topic, topic.TopicID = "t", topicID
			for _, n := range []int32{0, 1, 2} {
				p := kmsg.NewOffsetCommitResponseTopicPartition()
				p.Partition, p.ErrorCode = n, codes[n]
				topic.Partitions = append(topic.Partitions, p)
			}
			resp.Topics = append(resp.Topics, topic)
			return resp
		}
		return metadataOf([]*fakeServer{f}, 1, 1, 1)
	}
	c := connect(t, f)
	for _, x := range []struct {
		codes map[int32]int16
		want  string
	}{
		{nil, ""},
		{map[int32]int16{1: 29}, "not authorised for this topic (TOPIC_AUTHORIZATION_FAILED); 2 of 3 partitions are committed, not t/1"},
		{map[int32]int16{0: 25, 1: 25, 2: 25}, UnknownMemberID.Err().Error()},
	} {
		codes = x.codes
		text := ""
		if err := c.SeekGroup(context.Background(), "g", map[string]map[int32]int64{"t": {0: 1, 1: 1, 2: 1}}); err != nil {
			text = err.Error()
		}
		if text != x.want {
			t.Errorf("%v: %q, want %q", x.codes, text, x.want)
		}
	}
}

func TestReadOutOfRange(t *testing.T) {
	f := startFake(t, 1)
	f.answer = func(req kmsg.Request) kmsg.Response {
		fetch, ok := req.(*kmsg.FetchRequest)
		if !ok {
			return metadataOf([]*fakeServer{f}, 1)
		}
		resp := fetch.ResponseKind().(*kmsg.FetchResponse)
		topic := kmsg.FetchResponseTopic{Topic: "t", TopicID: topicID}
		p := kmsg.NewFetchResponseTopicPartition()
		p.ErrorCode, p.LogStartOffset, p.HighWatermark = 1, 10, 20
		topic.Partitions = append(topic.Partitions, p)
		resp.Topics = append(resp.Topics, topic)
		return resp
	}
	c := connect(t, f)
	topic, err := c.Topic(context.Background(), "t", false)
	if err != nil {
		t.Fatal(err)
	}
	err = c.Read(context.Background(), Reading{Topic: topic, From: map[int32]int64{0: 5}}, func(*Delivery) error { return nil })
	if !errors.Is(err, OffsetOutOfRange.Err()) || !strings.Contains(err.Error(), "kept: 10 to 20") {
		t.Errorf("got %v", err)
	}
}

func TestCancelledReadEnds(t *testing.T) {
	f := startFake(t, 1)
	ctx, cancel := context.WithCancel(context.Background())
	f.answer = func(req kmsg.Request) kmsg.Response {
		if _, ok := req.(*kmsg.FetchRequest); ok {
			cancel() // the fetch is under way
			return nil
		}
		return metadataOf([]*fakeServer{f}, 1)
	}
	c := connect(t, f)
	topic, err := c.Topic(context.Background(), "t", false)
	if err != nil {
		t.Fatal(err)
	}
	err = c.Read(ctx, Reading{Topic: topic, From: map[int32]int64{0: 0}}, func(*Delivery) error { return nil })
	if !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
}
