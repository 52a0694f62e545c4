package mirror

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/broker/mirrors"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
)

func TestItemsFollowAStreamThatAlwaysLags(t *testing.T) {
	stream := Topic{Topic: new(shard.Topic)}
	stream.Name = "orders"
	var o otherStreams
	for _, step := range []struct {
		// source is the end that the round has read, or 0 if it has none. applied is that of the chosen round, or 0.
		source, copied, applied record.Offset
	}{{0, 5, 0}, {10, 5, 0}, {20, 9, 0}, {30, 15, 10}, {40, 35, 30}, {50, 50, 50}, {60, 50, 0}} {
		r := &round{hasPositions: true, ends: map[record.TopicID]*ends{}}
		if step.source > 0 {
			r.ends[stream.ID] = &ends{high: []record.Offset{step.source}}
		}
		var applied record.Offset
		var here mirrors.Position
		here.End, here.Stable = step.copied, step.copied
		if chosen := o.choose(r, []Topic{stream}, local{stream.ID: {here}}); chosen != nil {
			applied = chosen.ends[stream.ID].high[0]
		}
		if applied != step.applied || (o.laggingStream == "orders") != (applied == 0) {
			t.Fatalf("%+v: the items of the end %d are applied, and %q lags", step, applied, o.laggingStream)
		}
	}
}
