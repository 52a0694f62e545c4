package shard

import (
	"slices"
	"testing"

	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/tier"
)

func TestSnapshotsLeaveOutTieredRecords(t *testing.T) {
	x := newFixture(t)
	x.all(x.propose(1, batchOf(t, 5, -1, 0)), x.propose(3, batchOf(t, 2, -1, 0)))
	for _, o := range []tier.Object{{Name: 1, Partition: 1, Last: 2}, {Name: 2, Partition: 3, Last: 1}} {
		x.command(KindTier, (&tier.Begin{Name: o.Name, Partition: o.Partition}).AppendTo(nil), nil)
		x.command(KindTier, (&tier.Add{Object: o}).AppendTo(nil), nil)
	}
	pages := map[string][]byte{}
	cut(x.s, pages, func() {})
	got, err := x.s.SnapshotRanges(source(pages))
	want := []replica.Range{{Partition: 1, From: 3, Next: 5, Tiered: true}, {Partition: 3, From: 2, Next: 2, Tiered: true}}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("ranges %v, want %v (%v)", got, want, err)
	}
	y := newFixture(t)
	if err := y.s.Restore(source(pages)); err != nil || y.s.parts[1].LastReplica().TieredEnd() != 3 {
		t.Errorf("the restored partition is tiered up to %d: %v", y.s.parts[1].LastReplica().TieredEnd(), err)
	}
}
