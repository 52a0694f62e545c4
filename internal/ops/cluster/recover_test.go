package cluster

import (
	"slices"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/testkit/brokertest"
)

// TestRecoveredEnds checks that the ends are those at the recovery, although producers have continued.
func TestRecoveredEnds(t *testing.T) {
	b, host := brokertest.RunningAlone(t)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(broker.Await(func(done func(error)) {
		b.CreateStream(nil, "/", "events", func(_ *shard.Topic, _ bool, err error) { done(err) })
	}))
	p := b.Metadata.TopicOf("/", "events").Partitions[0]
	appendTwo := func(done func(error)) {
		p.Append(&shard.Append{Batch: brokertest.Batch("a", "b"), Done: func(a *shard.Append) { done(a.Err) }})
	}
	must(broker.Await(appendTwo))
	must(brokertest.RecoverAlone(b, host, p.Shard(), broker.Await))
	must(broker.Await(appendTwo))
	topics := []apitypes.RecoveredTopic{
		{Tenant: "/", Name: "events", Partitions: []int32{0}},
		{Tenant: "/", Name: "deleted", Partitions: []int32{0}},
	}
	must((&Operator{broker: b}).addRecoveredEnds(t.Context(), topics))
	if !slices.Equal(topics[0].Ends, []int64{2}) || topics[1].Ends != nil {
		t.Errorf("got %+v, want only the first topic to continue at offset 2", topics)
	}
}
