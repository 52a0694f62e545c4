package membership

import (
	"fmt"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// feed adds samples of five seconds, in which the partitions are written at the given rates.
func feed(m *meter, samples int, rates map[record.PartitionID]uint64) {
	w := &shard.Work{Commands: 50, Partitions: map[record.PartitionID]uint64{}}
	for id, rate := range rates {
		w.Written, w.Partitions[id] = w.Written+5*rate, 5*rate
	}
	for range samples {
		m.add(w, 5*time.Second, loadWindow)
	}
}

func TestLoadSurvivesAnElection(t *testing.T) {
	rates := map[record.PartitionID]uint64{1: 1000, 2: 4000, 3: 2000, 4: 3000}
	first := newMeter(1, load{})
	feed(first, 1, rates)
	if first.rates(loadWindow).Known {
		t.Fatal("the sample in which the leadership began counts")
	}
	feed(first, loadSamples-1, rates)
	if got := first.rates(loadWindow); got != (member.Load{Known: true, Written: 10_000, Commands: 10}) {
		t.Fatalf("just before the window is full: %+v", got)
	}
	r := reports{measured: map[record.ShardID]measured{}}
	for _, old := range []struct {
		term record.Term
		load load
	}{{2, first.load}, {3, load{}}, {1, load{span: 1}}} { // a leader that knows nothing, and a deposed one
		r.noteMeasured(&report{
			Leads: map[record.ShardID]led{1: {replicas: replicas{Term: old.term}}},
			Loads: map[record.ShardID]load{1: old.load},
		})
	}
	second := newMeter(4, r.lastMeasured(1).load)
	feed(second, 2, rates)
	if got := second.rates(loadWindow); got != (member.Load{Known: true, Complete: true, Written: 10_000, Commands: 10}) {
		t.Errorf("under the next leader: %+v", got)
	}
	if got := fmt.Sprint(second.busiest); got != "[{2 1200000} {4 900000} {3 600000}]" {
		t.Errorf("the busiest partitions are %s", got)
	}
	feed(second, 20*loadSamples, map[record.PartitionID]uint64{5: 100})
	if len(second.partitions) != 1 || second.busiest[0].id != 5 {
		t.Errorf("after the load has shifted: %v of %v", second.busiest, second.partitions)
	}
}

func TestRestsBeginWithAChange(t *testing.T) {
	voters, began := nodeIDs{1, 2, 3}, time.Unix(100, 0)
	r := rest{}.note(1, &member.Placement{Voters: voters, Leader: 1, Move: member.Move{From: 2, To: 4, Reason: member.ForBalance}}, began)
	if r != (rest{leader: 1}) {
		t.Errorf("at first: %+v", r)
	}
	r = r.note(1, &member.Placement{Voters: voters, Leader: 3, Move: member.Move{From: 2, To: 4, Reason: member.ForLoad}}, began)
	r = r.note(1, &member.Placement{Voters: voters, Leader: 3}, began.Add(time.Minute))
	if r != (rest{3, began, began}) {
		t.Errorf("after a change: %+v", r)
	}
}
