package cluster

import (
	"context"
	"fmt"
	"sync"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/twmb/franz-go/pkg/kgo"
)

// transactionsAndTrims has a Kafka producer commit and abort transactions on a Redis stream,
// which it addresses by its Kafka alias, while Redis clients of all nodes count and trim the
// stream's entries.
func transactionsAndTrims(t *testing.T, clients []*redis.Client, kafka string) {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	const stream = "chat:用户"
	check(t, clients[0].XGroupCreateMkStream(ctx, "chat:订单", "g", "0").Err())
	check(t, clients[1].XGroupCreateMkStream(ctx, stream, "g", "0").Err())
	k, err := kgo.NewClient(kgo.SeedBrokers(kafka), kgo.TransactionalID("writer"), kgo.DefaultProduceTopic("chat...-a8bea809"))
	check(t, err)
	defer k.Close()
	for i := range 6 {
		check(t, k.BeginTransaction())
		check(t, k.ProduceSync(ctx, kgo.StringRecord(fmt.Sprint(i))).FirstErr())
		check(t, k.EndTransaction(ctx, i%2 == 1))
	}
	for _, c := range clients {
		eventually(t, "the stream has 3 entries", func() bool { return c.XLen(ctx, stream).Val() == 3 })
	}
	check(t, clients[0].XReadGroup(ctx, &redis.XReadGroupArgs{Group: "g", Consumer: "c", Streams: []string{stream, ">"}}).Err())
	if g, err := clients[1].XInfoGroups(ctx, stream).Result(); err != nil || g[0].Lag != 0 || g[0].EntriesRead != 3 {
		t.Errorf("the group is %+v, %v", g, err)
	}
	removed, err := clients[2].XTrimMaxLen(ctx, stream, 1).Result()
	if left := clients[0].XRange(ctx, stream, "-", "+").Val(); err != nil || removed != 2 || len(left) != 1 || left[0].Values["value"] != "5" {
		t.Errorf("XTRIM removed %d and left %v, %v", removed, left, err)
	}
	var writers sync.WaitGroup
	for _, c := range clients {
		writers.Go(func() {
			for i := range 20 {
				if err := c.XAdd(ctx, &redis.XAddArgs{Stream: stream, MaxLen: 7, Values: []any{"n", i}}).Err(); err != nil {
					t.Error(err)
				}
			}
		})
	}
	writers.Wait()
	if n, err := clients[1].XLen(ctx, stream).Result(); n != 7 || err != nil {
		t.Errorf("concurrent XADD MAXLEN 7 left %d entries, %v", n, err)
	}
}
