package cluster

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/redis/go-redis/v9"
)

// TestRedisAtEveryNode has clients of all three nodes work on the same keys.
func TestRedisAtEveryNode(t *testing.T) {
	var clients []*redis.Client
	servers := three(t)
	for _, s := range servers {
		c := redis.NewClient(&redis.Options{Addr: s.Address("redis"), ReadTimeout: patience})
		t.Cleanup(func() { _ = c.Close() })
		clients = append(clients, c)
	}
	t.Run("reads are fresh", func(t *testing.T) { freshReads(t, clients) })
	t.Run("a group delivers once", func(t *testing.T) { sharedGroup(t, clients) })
	t.Run("WATCH loses no update", func(t *testing.T) { watchedCounter(t, clients) })
	t.Run("transactions are isolated", func(t *testing.T) { isolatedTransactions(t, clients) })
	t.Run("counters lose no increment", func(t *testing.T) { sharedCounter(t, clients) })
	t.Run("channels reach every node", func(t *testing.T) { channelsAcrossNodes(t, clients) })
	t.Run("transactions are not counted", func(t *testing.T) { transactionsAndTrims(t, clients, servers[1].Kafka()) })
	t.Run("a crash spares other nodes' subscribers", func(t *testing.T) { crashSparesSubscribers(t, servers[3], servers[1]) })
}

// freshReads sends each command to a different node than the previous command, and checks that
// reads see the earlier writes.
func freshReads(t *testing.T, clients []*redis.Client) {
	turn := 0
	for round := range 9 {
		for _, step := range [][2]string{
			{"XADD s# 1 a b", "1-0"},
			{"XLEN s#", "1"},
			{"XGROUP CREATE s# g 0", "OK"},
			{"XREADGROUP GROUP g c STREAMS s# >", "map[s#:[[1-0 [a b]]]]"},
			{"XPENDING s# g", "[1 1-0 1-0 [[c 1]]]"},
			{"XACK s# g 1", "1"},
			{"XADD s# 2 a b", "2-0"},
			{"XDEL s# 2", "1"},
			{"XRANGE s# 2 +", "[]"},
			{"SET v #", "OK"},
			{"GET v", "#"},
			{"PEXPIRE s# 50", "1"},
			{"XREADGROUP GROUP g c BLOCK 0 STREAMS s# >", "NOGROUP No such key 's#' or consumer group 'g' in XREADGROUP with GROUP option"},
		} {
			fill := strings.NewReplacer("#", fmt.Sprint(round))
			var args []any
			for word := range strings.FieldsSeq(fill.Replace(step[0])) {
				args = append(args, word)
			}
			turn++
			got, err := clients[turn%len(clients)].Do(t.Context(), args...).Result()
			if err != nil {
				got = err
			}
			if want := fill.Replace(step[1]); fmt.Sprint(got) != want {
				t.Fatalf("%v: %v, want %s", args, got, want)
			}
		}
	}
}

// sharedGroup has consumers at all nodes move a backlog to another stream.
func sharedGroup(t *testing.T, clients []*redis.Client) {
	const entries = 3000
	ctx, p := t.Context(), clients[0].Pipeline()
	p.XGroupCreateMkStream(ctx, "{a}in", "g", "0")
	for i := range entries {
		p.XAdd(ctx, &redis.XAddArgs{Stream: "{a}in", Values: []any{"n", i}})
	}
	if _, err := p.Exec(ctx); err != nil {
		t.Fatal(err)
	}
	var all sync.WaitGroup
	var seen sync.Map
	for i, c := range slices.Repeat(clients, 3) {
		all.Go(func() {
			for reads := 0; ; reads++ {
				got, err := c.XReadGroup(ctx, &redis.XReadGroupArgs{
					Group:    "g",
					Consumer: fmt.Sprint(i),
					Streams:  []string{"{a}in", ">"},
					Count:    10,
					Block:    -1,
				}).Result()
				if err != nil {
					t.Logf("consumer %d after %d reads: %v", i, reads, err)
					return
				}
				tx := c.TxPipeline()
				for _, m := range got[0].Messages {
					if _, twice := seen.Swap(m.Values["n"], i); twice {
						t.Errorf("%v is delivered twice", m)
					}
					tx.XAdd(ctx, &redis.XAddArgs{Stream: "{a}out", Values: m.Values})
					tx.XAck(ctx, "{a}in", "g", m.ID)
				}
				if _, err := tx.Exec(ctx); err != nil {
					t.Error(err)
				}
			}
		})
	}
	all.Wait()
	pending, err := clients[1].XPending(ctx, "{a}in", "g").Result()
	if moved := clients[2].XLen(ctx, "{a}out").Val(); err != nil || pending.Count != 0 || moved != entries {
		t.Errorf("%d of %d were moved; pending: %+v, %v", moved, entries, pending, err)
	}
}

// isolatedTransactions has a client at each node add to a counter and a stream, while another takes their contents.
func isolatedTransactions(t *testing.T, clients []*redis.Client) {
	const each = 40
	ctx := t.Context()
	var all sync.WaitGroup
	var counted, entries atomic.Int64
	take := func(c *redis.Client) {
		p := c.TxPipeline()
		n, list := p.Get(ctx, "taken"), p.XRange(ctx, "drained", "-", "+")
		p.Del(ctx, "taken")
		p.XTrimMaxLen(ctx, "drained", 0)
		if _, err := p.Exec(ctx); err != nil && !errors.Is(err, redis.Nil) {
			t.Error(err)
		}
		value, _ := n.Int64() // 0 if the key is absent
		counted.Add(value)
		entries.Add(int64(len(list.Val())))
	}
	for _, c := range clients {
		all.Go(func() {
			for range each {
				err := errors.Join(c.Incr(ctx, "taken").Err(), c.XAdd(ctx, &redis.XAddArgs{Stream: "drained", Values: []any{"a", "b"}}).Err())
				if err != nil {
					t.Error(err)
				}
			}
		})
		all.Go(func() {
			for range each / 4 {
				take(c)
			}
		})
	}
	all.Wait()
	take(clients[0])
	if counted.Load() != int64(each*len(clients)) || entries.Load() != int64(each*len(clients)) {
		t.Errorf("%d increments and %d entries were taken, want %d of each", counted.Load(), entries.Load(), each*len(clients))
	}
}

// sharedCounter has clients at all nodes increment one key, with and without a transaction. Each gets other numbers.
func sharedCounter(t *testing.T, clients []*redis.Client) {
	const each = 20
	ctx := t.Context()
	if err := clients[0].Do(ctx, "SETEX", "hits", 3600, 0).Err(); err != nil {
		t.Fatal(err)
	}
	var all sync.WaitGroup
	var seen sync.Map
	for i, c := range slices.Repeat(clients, 2) {
		all.Go(func() {
			for range each {
				p := c.Pipeline()
				if i%2 == 0 {
					p = c.TxPipeline()
				}
				n := p.Incr(ctx, "hits")
				_, err := p.Exec(ctx)
				if _, twice := seen.Swap(n.Val(), i); twice || err != nil {
					t.Errorf("%v, repeated: %t", n, twice)
				}
			}
		})
	}
	all.Wait()
	got, ttl := clients[1].MGet(ctx, "hits", "none"), clients[2].TTL(ctx, "hits")
	if fmt.Sprint(got.Val()) != fmt.Sprintf("[%d <nil>]", 2*each*len(clients)) || ttl.Val() <= 0 {
		t.Errorf("%v, %v", got, ttl)
	}
}

func watchedCounter(t *testing.T, clients []*redis.Client) {
	const each = 10
	ctx := t.Context()
	increment := func(tx *redis.Tx) error {
		n, _ := tx.Get(ctx, "counter").Int() // 0 at first
		_, err := tx.TxPipelined(ctx, func(p redis.Pipeliner) error { return p.Set(ctx, "counter", n+1, 0).Err() })
		return err
	}
	var all sync.WaitGroup
	for _, c := range clients {
		all.Go(func() {
			for done := 0; done < each; {
				if err := c.Watch(ctx, increment, "counter"); err == nil {
					done++
				} else if !errors.Is(err, redis.TxFailedErr) {
					t.Error(err)
					return
				}
			}
		})
	}
	all.Wait()
	if n, err := clients[0].Get(ctx, "counter").Int(); n != each*len(clients) {
		t.Errorf("the counter is %d, %v", n, err)
	}
}
