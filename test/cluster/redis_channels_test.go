package cluster

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/polylog-mq/polylog/test/harness"
)

// channelsAcrossNodes has a publisher and a subscriber at each node. Every subscriber must get
// every message once, in its publisher's order.
func channelsAcrossNodes(t *testing.T, clients []*redis.Client) {
	const each = 5000
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	var subscribers []*redis.PubSub
	for _, c := range clients {
		s := c.PSubscribe(ctx, "from.*")
		defer func() { _ = s.Close() }()
		if _, err := s.Receive(ctx); err != nil { // the confirmation
			t.Fatal(err)
		}
		subscribers = append(subscribers, s)
	}
	var all sync.WaitGroup
	for i, c := range clients {
		all.Go(func() {
			p := c.Pipeline()
			for n := range each {
				p.Publish(ctx, fmt.Sprint("from.", i), n)
			}
			if replies, err := p.Exec(ctx); err != nil || replies[0].(*redis.IntCmd).Val() != int64(len(clients)) {
				t.Errorf("publishing at node %d: %v", i+1, replies[0])
			}
		})
		all.Go(func() {
			next := map[string]int{}
			for range each * len(clients) {
				m, err := subscribers[i].ReceiveMessage(ctx)
				if err != nil || m.Payload != strconv.Itoa(next[m.Channel]) {
					t.Errorf("at node %d, after %v: %v, %v", i+1, next, m, err)
					return
				}
				next[m.Channel]++
			}
		})
	}
	all.Wait()
}

// crashSparesSubscribers kills a node right after it has confirmed messages. A subscriber at another node must get them
// all, and keep its connection when the node returns.
func crashSparesSubscribers(t *testing.T, crashing, other *harness.Server) {
	const each = 1000
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	connect := func(s *harness.Server) *redis.Client {
		c := redis.NewClient(&redis.Options{Addr: s.Address("redis"), ReadTimeout: patience})
		t.Cleanup(func() { _ = c.Close() })
		return c
	}
	subscriber := connect(other).Subscribe(ctx, "news")
	defer func() { _ = subscriber.Close() }()
	if _, err := subscriber.Receive(ctx); err != nil { // the confirmation
		t.Fatal(err)
	}
	for round := range 2 {
		publisher := connect(crashing)
		eventually(t, "the node knows the subscriber", func() bool { return publisher.PubSubNumSub(ctx, "news").Val()["news"] == 1 })
		p := publisher.Pipeline()
		for n := range each {
			p.Publish(ctx, "news", n)
		}
		if _, err := p.Exec(ctx); err != nil {
			t.Fatal(err)
		}
		if round == 0 {
			crashing.Kill()
		}
		for n := range each {
			if m, err := subscriber.ReceiveMessage(ctx); err != nil || m.Payload != strconv.Itoa(n) {
				t.Fatalf("round %d, message %d: %v, %v", round, n, m, err)
			}
		}
		if round == 0 {
			if err := connect(other).Publish(ctx, "unused", "while a node is down").Err(); err != nil {
				t.Error(err)
			}
			crashing.Restart()
		}
	}
}
