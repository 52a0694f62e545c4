package opstest

import (
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/item"
)

func TestHealthReportsAnInterruptedMulti(t *testing.T) {
	t.Parallel()
	n := single(t)
	for key, age := range map[string]time.Duration{"running": 0, "interrupted": 2 * time.Minute} {
		for _, table := range []string{"redis moves", "redis splits"} {
			mark := &item.Put{
				Key: item.Key{Table: table, Name: key}, Value: []byte(key), Ends: record.LogTime(time.Now().Add(time.Hour - age).UnixMilli()),
			}
			if _, err := broker.AwaitValueContext(t.Context(), func(done func(*item.Item, error)) { n.Broker().Items.ForceItem(nil, mark, true, done) }); err != nil {
				t.Fatal(err)
			}
		}
	}
	n.reports("losses", apitypes.HarmLoss, `the Redis key "interrupted" may have lost 1`)
	n.reports("losses", apitypes.HarmLoss, "no reply from node interrupted at")
	if got := n.health("losses").Message; strings.Contains(got, "running") {
		t.Errorf("a transaction that has just begun is reported: %s", got)
	}
}

func TestHealthReportsAMultiThatWasNotIsolated(t *testing.T) {
	t.Parallel()
	n := single(t)
	n.Broker().Items.MarkOverlap(7)
	n.reports("losses", apitypes.HarmLoss, "in the middle of another's MULTI (nodes 1 and 7 were disconnected until")
}
