package items

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/state/item"
	"github.com/polylog-mq/polylog/internal/testkit/roundtrip"
)

func FuzzResult(f *testing.F) {
	var put, set any = &item.Item{Version: 1, Value: []byte("v")}, []item.Result{{N: 1, Members: []item.Member{{Name: "m", Score: 2}}}}
	roundtrip.FuzzFields(f, func(result *any, c *codec.Fields) { resultFields(c, result) }, &put, &set)
}

func FuzzQueries(f *testing.F) {
	roundtrip.FuzzFields(f, func(all *[]shard.Query, c *codec.Fields) {
		if *all == nil {
			*all = []shard.Query{
				new(itemQuery), new(tableQuery), &orderQuery{size: 1}, new(roomQuery), new(tenantQuery), new(mirrorQuery), new(setsQuery),
			}
		}
		for _, q := range *all {
			q.Request(c)
			q.Reply(c)
		}
	}, new([]shard.Query))
}
