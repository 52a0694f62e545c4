package opstest

import (
	"encoding/binary"
	"fmt"
	"math"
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
			_, err := broker.AwaitValueContext(t.Context(), func(done func(*item.Item, error)) { n.Broker().Items.ForceItem(nil, mark, true, done) })
			if err != nil {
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
	n.reports("losses", apitypes.HarmLoss, "not isolated between nodes 1 and 7, which had no connection")
}

// Each absent node has stored when it lost this node, and last used any key and an exclusive lock, in seconds ago.
func TestHealthComparesTheMarksOfDisconnectedNodes(t *testing.T) {
	t.Parallel()
	const never = 1000
	n := single(t)
	for node, ages := range map[record.NodeID][]int64{4: {300, 200, 200}, 5: {60, 1, never}, 6: {60, 1, 1}} {
		mark := &item.Put{Key: item.Key{Table: "redis absences", Name: fmt.Sprintf("%d 1", node)}}
		for _, age := range ages {
			mark.Value = binary.AppendUvarint(mark.Value, uint64(time.Now().UnixMilli()-1000*age))
		}
		_, err := broker.AwaitValueContext(t.Context(), func(done func(*item.Item, error)) { n.Broker().Items.ForceItem(nil, mark, true, done) })
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, node := range []record.NodeID{3, 4, 5, 6} {
		done := make(chan struct{})
		n.Broker().Items.MarkAbsence(node, 100*time.Second, 0, math.MaxInt64, func() { close(done) })
		<-done
	}
	n.reports("losses", apitypes.HarmLoss, "between nodes 1 and 6, which")
}
