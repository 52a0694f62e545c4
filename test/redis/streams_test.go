// Package redis tests Polylog's streams with real Redis clients.
package redis

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/polylog-mq/polylog/test/harness"
)

func client(t *testing.T, s *harness.Server, protocol int) *redis.Client {
	c := redis.NewClient(&redis.Options{Addr: s.Address("redis"), Protocol: protocol})
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// TestGroupOverCrashes adds entries, reads them in a consumer group and acknowledges some of
// them, while the server is killed repeatedly. Every entry confirmed to the producer must be
// delivered, and every delivered entry that the group did not acknowledge must be pending.
func TestGroupOverCrashes(t *testing.T) {
	s := harness.Start(t)
	for _, protocol := range []int{2, 3} {
		c := client(t, s, protocol)
		stream := fmt.Sprint("orders:", protocol)
		if err := c.XGroupCreateMkStream(t.Context(), stream, "g", "0").Err(); err != nil {
			t.Fatal(err)
		}
		if err := c.XGroupCreateMkStream(t.Context(), stream, "g", "0").Err(); err == nil ||
			err.Error() != "BUSYGROUP Consumer Group name already exists" {
			t.Errorf("the same group again: %v", err)
		}
		pending := map[string]string{}
		last := ""
		for round := range 3 {
			sent := map[string]string{}
			for i := range 20 {
				value := fmt.Sprint(round, "-", i)
				id, err := c.XAdd(t.Context(), &redis.XAddArgs{Stream: stream, Values: []string{"value", value, "n", "1"}}).Result()
				if err != nil || len(id) < len(last) || len(id) == len(last) && id <= last {
					t.Fatalf("%q after %q, %v", id, last, err)
				}
				sent[id], last = value, id
			}
			if round == 1 {
				s.Kill()
				s.Restart()
			}
			got, err := c.XReadGroup(t.Context(), &redis.XReadGroupArgs{
				Group:    "g",
				Consumer: "one",
				Streams:  []string{stream, ">"},
				Count:    100,
				Block:    time.Second,
			}).Result()
			if err != nil || len(got) != 1 || len(got[0].Messages) != len(sent) {
				t.Fatalf("round %d: %d streams, %v", round, len(got), err)
			}
			for i, m := range got[0].Messages {
				if m.Values["value"] != sent[m.ID] || m.Values["n"] != "1" {
					t.Errorf("%s is %v, want %s", m.ID, m.Values, sent[m.ID])
				}
				if i%2 == 0 {
					pending[m.ID] = sent[m.ID]
				} else if n, err := c.XAck(t.Context(), stream, "g", m.ID).Result(); n != 1 || err != nil {
					t.Errorf("acknowledging %s: %d, %v", m.ID, n, err)
				}
			}
			s.Kill()
			s.Restart()
		}
		claimed, _, err := c.XAutoClaim(t.Context(), &redis.XAutoClaimArgs{
			Stream:   stream,
			Group:    "g",
			Consumer: "two",
			Start:    "0",
			Count:    100,
		}).Result()
		if err != nil || len(claimed) != len(pending) {
			t.Fatalf("%d are pending, want %d: %v", len(claimed), len(pending), err)
		}
		for _, m := range claimed {
			if m.Values["value"] != pending[m.ID] {
				t.Errorf("%s is %v, want %s", m.ID, m.Values, pending[m.ID])
			}
		}
	}
}

// TestKafkaReadsAStream: an entry is a record whose value is the entry's payload field.
func TestKafkaReadsAStream(t *testing.T) {
	s := harness.Start(t)
	c := client(t, s, 3)
	for _, values := range [][]string{{"key", "k", "value", "v", "trace", "t"}, {"payload", "p"}, {"name", "Ada", "age", "36"}} {
		if err := c.XAdd(t.Context(), &redis.XAddArgs{Stream: "people:eu", Values: values}).Err(); err != nil {
			t.Fatal(err)
		}
	}
	k, err := kgo.NewClient(kgo.SeedBrokers(s.Kafka()), kgo.ConsumeTopics("people.eu"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	var got []string
	for len(got) < 3 {
		fetches := k.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatal(err)
		}
		fetches.EachRecord(func(r *kgo.Record) { got = append(got, string(r.Key)+"="+string(r.Value)) })
	}
	if want := `[k=v =p ={"name":"Ada","age":"36"}]`; fmt.Sprint(got) != want {
		t.Errorf("Kafka reads %s, want %s", got, want)
	}
	if err := k.ProduceSync(ctx, &kgo.Record{
		Topic:   "people.eu",
		Value:   []byte("from Kafka"),
		Headers: []kgo.RecordHeader{{Key: "h", Value: []byte("1")}},
	}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	last, err := c.XRevRangeN(t.Context(), "people:eu", "+", "-", 1).Result()
	if err != nil || len(last) != 1 || last[0].Values["value"] != "from Kafka" || last[0].Values["h"] != "1" {
		t.Errorf("Redis reads %v, %v", last, err)
	}
}

// TestWaiting: a blocked client receives the next entry, and one that has disconnected takes
// none.
func TestWaiting(t *testing.T) {
	s := harness.Start(t)
	c := client(t, s, 3)
	if err := c.XGroupCreateMkStream(t.Context(), "jobs", "g", "$").Err(); err != nil {
		t.Fatal(err)
	}
	read := &redis.XReadGroupArgs{Group: "g", Consumer: "c", Streams: []string{"jobs", ">"}, Count: 1}
	gone := redis.NewClient(&redis.Options{Addr: s.Address("redis")})
	left, leave := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- gone.XReadGroup(left, read).Err() }()
	awaitBlocked(t, c, 1)
	_ = gone.Close()
	leave()
	<-ended
	awaitBlocked(t, c, 0)
	got := make(chan []redis.XStream, 1)
	go func() {
		r, err := client(t, s, 2).XReadGroup(t.Context(), read).Result()
		if err != nil {
			t.Error(err)
		}
		got <- r
	}()
	awaitBlocked(t, c, 1)
	if err := c.XAdd(t.Context(), &redis.XAddArgs{Stream: "jobs", Values: []string{"a", "b"}}).Err(); err != nil {
		t.Fatal(err)
	}
	if r := <-got; len(r) != 1 || len(r[0].Messages) != 1 {
		t.Errorf("who waits gets %v", r)
	}
	err := c.XRead(t.Context(), &redis.XReadArgs{Streams: []string{"jobs", "$"}, Block: 10 * time.Millisecond}).Err()
	if !errors.Is(err, redis.Nil) {
		t.Errorf("a wait in vain: %v", err)
	}
}

// awaitBlocked returns when n clients are blocked.
func awaitBlocked(t *testing.T, c *redis.Client, n int) {
	t.Helper()
	for end := time.Now().Add(time.Minute); ; {
		info, err := c.InfoMap(t.Context(), "clients").Result()
		switch {
		case err != nil:
			t.Fatal(err)
		case info["Clients"]["blocked_clients"] == fmt.Sprint(n):
			return
		case time.Now().After(end):
			t.Fatalf("%d clients do not wait", n)
		}
	}
}
