package shard

import (
	"sync/atomic"
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
)

// Leader and epoch are read atomically while leaders change.
func TestLeaderAndEpochAreOfOneMoment(t *testing.T) {
	x := newFixture(t)
	x.s.node.Host = new(replica.Host)
	p := x.s.Partition(1)
	leaderOf := func(term record.Term) record.NodeID { return record.NodeID(2 + term%2) }
	x.s.SetLeader(false, leaderOf(1), 1)
	base := p.Epoch() - 1
	var ended atomic.Bool
	go func() {
		defer ended.Store(true)
		for term := range record.Term(200_000) {
			x.s.SetLeader(false, leaderOf(2+term), 2+term)
		}
	}()
	for torn := false; !ended.Load(); {
		if leader, epoch := p.Leadership(); !torn && leader != leaderOf(record.Term(epoch-base)) {
			torn = true
			t.Errorf("node %d is said to lead in epoch %d", leader, epoch)
		}
	}
}
