package kafkaclient

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/record"
)

var errEnough = errors.New("enough records")

// connectWithin returns a client with the given timeout.
func connectWithin(t *testing.T, f *fakeServer, timeout time.Duration) *Client {
	t.Helper()
	c, err := Connect(t.Context(), Options{Brokers: []string{f.address()}, Timeout: timeout})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// A read follows its partition to a new leader after the old one has frozen. The partition
// moves only after the client has waited for the frozen node in vain.
func TestReadSurvivesFrozenLeader(t *testing.T) {
	one, two := startFake(t, 1), startFake(t, 2)
	servers := []*fakeServer{one, two}
	var lookups atomic.Int32 // metadata requests since the freeze
	answer := func(f *fakeServer, batch []byte, end int64) {
		fetch := fetchFrom(f, batch, end)
		f.answer = func(req kmsg.Request) kmsg.Response {
			if _, ok := req.(*kmsg.FetchRequest); ok {
				return fetch(req)
			}
			if two.frozen.Load() && lookups.Add(1) > 3 {
				return metadataOf(servers, 1)
			}
			return metadataOf(servers, 2)
		}
	}
	answer(one, batchOf(t, 1, "b"), 2)
	answer(two, batchOf(t, 0, "a"), 1)
	got := ""
	reading := Reading{Topic: Topic{Name: "t", ID: topicID}, From: map[int32]int64{0: 0}, Until: map[int32]int64{0: 2}}
	err := connectWithin(t, one, 2*time.Second).Read(t.Context(), reading, func(d *Delivery) error {
		got += string(d.Value)
		two.frozen.Store(true)
		return nil
	})
	if err != nil || got != "ab" {
		t.Errorf("got %q, %v", got, err)
	}
}

// A read fails when its only server stays frozen.
func TestReadGivesUpOnFrozenServer(t *testing.T) {
	f := startFake(t, 1)
	f.answer = fetchFrom(f, batchOf(t, 0, "a"), 1)
	reading := Reading{Topic: Topic{Name: "t", ID: topicID}, From: map[int32]int64{0: 0}}
	err := connectWithin(t, f, time.Second).Read(t.Context(), reading, func(*Delivery) error { f.frozen.Store(true); return nil })
	if !errors.Is(err, ErrUnreachable) {
		t.Errorf("got %v", err)
	}
}

// A member that must rejoin before its first commit does not deliver its records again.
func TestRejoinRepeatsNoRecord(t *testing.T) {
	f := startFake(t, 1)
	var generation int32
	var committed atomic.Int64
	f.answer = func(req kmsg.Request) kmsg.Response {
		switch req := req.(type) {
		case *kmsg.FindCoordinatorRequest:
			return &kmsg.FindCoordinatorResponse{
				Coordinators: []kmsg.FindCoordinatorResponseCoordinator{{Key: "g", NodeID: 1, Host: "127.0.0.1", Port: f.port()}},
			}
		case *kmsg.JoinGroupRequest:
			generation++
			return &kmsg.JoinGroupResponse{Generation: generation, Protocol: new("range"), MemberID: "m", LeaderID: "other"}
		case *kmsg.SyncGroupRequest:
			assignment := kmsg.ConsumerMemberAssignment{Topics: []kmsg.ConsumerMemberAssignmentTopic{{Topic: "t", Partitions: []int32{0}}}}
			return &kmsg.SyncGroupResponse{MemberAssignment: assignment.AppendTo(nil)}
		case *kmsg.OffsetFetchRequest:
			topic := kmsg.OffsetFetchResponseGroupTopic{
				Topic:      "t",
				TopicID:    topicID,
				Partitions: []kmsg.OffsetFetchResponseGroupTopicPartition{{Offset: -1, LeaderEpoch: -1}},
			}
			return &kmsg.OffsetFetchResponse{
				Groups: []kmsg.OffsetFetchResponseGroup{{Group: "g", Topics: []kmsg.OffsetFetchResponseGroupTopic{topic}}},
			}
		case *kmsg.HeartbeatRequest:
			if req.Generation == 1 {
				return &kmsg.HeartbeatResponse{ErrorCode: int16(UnknownMemberID)}
			}
		case *kmsg.OffsetCommitRequest:
			committed.Store(req.Topics[0].Partitions[0].Offset)
			return &kmsg.OffsetCommitResponse{
				Topics: []kmsg.OffsetCommitResponseTopic{{Topic: "t", TopicID: topicID, Partitions: []kmsg.OffsetCommitResponseTopicPartition{{}}}},
			}
		case *kmsg.FetchRequest:
			return fetchFrom(f, batchOf(t, 0, []string{"a", "b"}[:min(generation, 2)]...), int64(generation))(req)
		case *kmsg.MetadataRequest:
			return metadataOf([]*fakeServer{f}, 1)
		}
		return req.ResponseKind()
	}
	got := ""
	err := connect(t, f).Read(t.Context(), Reading{Topic: Topic{Name: "t", ID: topicID}, Group: "g"}, func(d *Delivery) error {
		got += string(d.Value)
		if len(got) == 2 {
			return errEnough
		}
		return nil
	})
	if !errors.Is(err, errEnough) || got != "ab" || committed.Load() != 2 {
		t.Errorf("got %q, %v; committed %d", got, err, committed.Load())
	}
}

// The timeout ends an operation that waits for a frozen server. In this test kgo's own timeouts
// are several minutes, so the test hangs if an operation relies on them.
func TestTimeoutEndsRequests(t *testing.T) {
	topic := Topic{Name: "t", ID: topicID}
	for name, x := range map[string]struct {
		run    func(context.Context, *Client, *Producer) error
		prefix string
	}{
		"produce": {func(ctx context.Context, _ *Client, p *Producer) error {
			return errors.Join(p.Add(ctx, record.Record{}, 0), p.Flush(ctx))
		}, "partition 0: "},
		"offsets": {run: func(ctx context.Context, c *Client, _ *Producer) error {
			_, err := c.Offsets(ctx, topic, AtEnd)
			return err
		}},
		"groups": {run: func(ctx context.Context, c *Client, _ *Producer) error {
			_, err := c.Groups(ctx)
			return err
		}},
	} {
		t.Run(name, func(t *testing.T) {
			one, two := startFake(t, 1), startFake(t, 2)
			two.frozen.Store(true)
			one.answer = func(req kmsg.Request) kmsg.Response {
				if _, ok := req.(*kmsg.MetadataRequest); ok {
					return metadataOf([]*fakeServer{one, two}, 2)
				}
				return req.ResponseKind()
			}
			c := connectWithin(t, one, time.Hour)
			p, err := c.NewProducer(t.Context(), "t", ProducerOptions{Acks: 1})
			if err != nil {
				t.Fatal(err)
			}
			defer p.Close()
			c.opts.Timeout = 100 * time.Millisecond
			if err := x.run(t.Context(), c, p); !errors.Is(err, ErrUnreachable) || !strings.HasPrefix(err.Error(), x.prefix) {
				t.Errorf("got %v", err)
			}
		})
	}
}

// A frozen server among the bootstrap addresses holds nothing up, wherever it is in the list. The timeout exceeds
// that of the test, so any wait for that server would fail it.
func TestFrozenBootstrapServerIsPassedOver(t *testing.T) {
	working, frozen := startFake(t, 1), startFake(t, 2)
	frozen.frozen.Store(true)
	fetch := fetchFrom(working, batchOf(t, 0, "a"), 1)
	working.answer = func(req kmsg.Request) kmsg.Response {
		if _, ok := req.(*kmsg.FetchRequest); ok {
			return fetch(req)
		}
		return metadataOf([]*fakeServer{working}, 1)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for _, brokers := range [][]string{{working.address(), frozen.address()}, {frozen.address(), working.address()}} {
		c, err := Connect(ctx, Options{Brokers: brokers, Timeout: time.Hour})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(c.Close)
		reading := Reading{Topic: Topic{Name: "t", ID: topicID}, From: map[int32]int64{0: 0}, Until: map[int32]int64{0: 1}}
		for range 10 { // each read has a new client, which would choose among the addresses at random
			if err := c.Read(ctx, reading, func(*Delivery) error { return nil }); err != nil {
				t.Fatal(err)
			}
		}
	}
}
