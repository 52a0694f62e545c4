package brokertest

import (
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/mirrors"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// witness asks a cluster for proofs, as the mirrors of that cluster do.
type witness struct {
	*spread
	// seen has all answers so far. A paused mirror may return with any of them.
	seen [][]mirrors.Log
}

func (w *witness) ask(n record.NodeID, seen []mirrors.Log) (logs []mirrors.Log) {
	w.t.Helper()
	w.must(func(done func(error)) {
		w.nodes[n].Mirrors.Logs(seen, func(found []mirrors.Log, err error) { logs = found; done(err) })
	})
	return logs
}

// round checks that each node continues all earlier answers of all nodes.
func (w *witness) round(when string) {
	w.t.Helper()
	for n := record.NodeID(1); int(n) <= len(w.nodes); n++ {
		w.seen = append(w.seen, w.ask(n, nil))
		for _, seen := range w.seen {
			logs := w.ask(n, seen)
			for i, was := range seen {
				if l := logs[i]; l.Shard != was.Shard || l.Continuity != replica.Continued {
					w.t.Fatalf("%s node %d answers %+v to %+v", when, n, l, was)
				}
			}
		}
	}
}

func (w *witness) checkpoint(n record.NodeID) {
	w.nodes[n].Host.StartCheckpoint()
	w.nodes[n].Advance(time.Second)
}

// A healthy source raises no false alarm, although its replicas change their leader, restart and move.
func TestASourceProvesItsHistoryThroughRestartsAndMoves(t *testing.T) {
	w := &witness{spread: newSpread(t)}
	first := w.nodes[1]
	p := first.Create("t", 1).Partitions[0]
	id := p.Shard()
	write := func() {
		if a := appendAnywhere(t, first, p, Batch("a")); a.Err != nil {
			t.Fatal(a.Err)
		}
	}
	for _, other := range first.Shards() {
		w.place(other, []record.NodeID{1})
	}
	w.place(id, firstThree)
	for _, n := range firstThree[1:] {
		write()
		w.checkpoint(n)
		write()
		w.crash(n)
	}
	w.round("after the restarts")

	for _, step := range []struct {
		name string
		run  func()
	}{
		{"a change of the leader", func() { w.lead(id, 3) }},
		{"a move of a follower", func() { w.checkpoint(3); w.move(id, 1, 4) }},
		{"a crash of the leader", func() { w.crash(3); w.leader(id) }},
		{"a move of the leader", func() { w.lead(id, 4); w.checkpoint(4); w.move(id, 4, 1) }},
		{"a replica's return", func() { w.checkpoint(1); w.move(id, 2, 4); w.lead(id, 4) }},
		{"an added shard", func() {
			voters := []record.NodeID{2, 3, 4}
			first.changeMembers(&member.AddShards{Places: []member.Place{{Shard: 5, Voters: voters}}})
			first.Advance(time.Second)
			for _, v := range voters {
				w.must(func(done func(error)) { w.nodes[v].AddReplica(5, 0, voters, done) })
			}
			w.leader(5)
		}},
	} {
		step.run()
		w.round("after " + step.name)
		write()
		w.round("after " + step.name + " and a write")
	}

	other := w.ask(4, nil) // as if the last term had started at another time
	other[id].Point.Anchor--
	for n := range w.nodes {
		if l := w.ask(n, other)[id]; l.Continuity != replica.Forked {
			t.Errorf("node %d continues another history: %+v", n, l)
		}
	}
}
