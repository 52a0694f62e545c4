package cluster

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"testing"

	"github.com/redis/go-redis/v9"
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
