package replica

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/polylog-mq/polylog/internal/record"
)

// write commits entries, one after the other, at whichever member leads.
func (c *cluster) write(entries int) {
	c.t.Helper()
	for range entries {
		c.must(c.leader().propose(c.nextID(), 1, 10))
	}
}

// changeLeader hands the group over, which begins a new term.
func (c *cluster) changeLeader() {
	c.t.Helper()
	old := c.leader()
	old.group().HandOver(0, func(error) {})
	c.until("another leader", func() bool { return !old.group().IsLeader() })
	c.leader()
}

// fork copies the disks of nodes 1 and 2, calls lost(), and then restarts these two nodes from
// the copies. Node 3 stays down, and is the only node with the entries that lost() wrote.
func (c *cluster) fork(lost func()) (orphan *node) {
	c.write(3)
	c.converge()
	copies := []testStore{c.nodes[1].store.crash(c.rng), c.nodes[2].store.crash(c.rng)}
	lost()
	c.converge()
	for _, id := range c.order {
		c.nodes[id].crash()
	}
	c.run(time.Minute)
	c.restored = true
	for i, disk := range copies {
		c.nodes[c.order[i]].store = disk
		c.nodes[c.order[i]].start()
	}
	return c.nodes[3]
}

// onlyStops checks that a node stops as diverged, and that the others go on and know of it.
func (c *cluster) onlyStops(n *node) {
	c.t.Helper()
	c.until("the diverged node stops", func() bool { return n.fatal != nil })
	if !errors.Is(n.fatal, ErrDiverged) {
		c.t.Fatalf("node %d has ended with %v", n.id, n.fatal)
	}
	c.run(10 * time.Second)
	c.write(3)
	var diverged []record.NodeID
	for _, o := range c.others(n) {
		s := o.group().Status()
		if o.fatal != nil || s.Differs != nil {
			c.t.Errorf("node %d of the majority: %v, differs from %v", o.id, o.fatal, s.Differs)
		}
		diverged = append(diverged, s.Diverged...)
	}
	if !slices.Equal(diverged, []record.NodeID{n.id}) {
		c.t.Errorf("the majority takes %v for diverged", diverged)
	}
}

func TestTheMemberWithLostEntriesStops(t *testing.T) {
	for _, tc := range []struct {
		name string
		// terms is how many leader changes only node 3 remembers. With one, the restored
		// majority reuses a term number; with more, node 3 would win any election.
		terms int
		// written is how many entries the restored majority commits before node 3 starts.
		written int
		// compacted makes the logs too short to compare, so that histories are needed.
		compacted bool
	}{
		{name: "earlier term, longer log", written: 2},
		{name: "earlier term, shorter log", written: 30},
		{name: "earlier term, no new data"},
		{name: "same term, longer log", terms: 1, written: 2},
		{name: "same term, shorter log", terms: 1, written: 30},
		{name: "later term, longer log", terms: 4, written: 2},
		{name: "later term, shorter log", terms: 4, written: 30},
		{name: "earlier term, compacted", written: 60, compacted: true},
		{name: "same term, compacted", terms: 1, written: 60, compacted: true},
		{name: "later term, compacted", terms: 4, written: 60, compacted: true},
	} {
		for seed := range uint64(8) {
			// Without histories, as in the logs of the earliest release, only the entries can be compared.
			histories := tc.compacted || seed%2 == 0
			t.Run(fmt.Sprintf("%s/histories=%t/seed=%d", tc.name, histories, seed), func(t *testing.T) {
				c := newCluster(t, seed, 3, func(c *cluster) {
					c.awaitsUpgrade = !histories
					if tc.compacted {
						c.tune.keepBytes, c.tune.keepLeaderBytes, c.checkpointEvery = 0, 0, 5
					}
				})
				orphan := c.fork(func() {
					for range tc.terms {
						c.changeLeader()
					}
					c.write(10)
				})
				c.leader()
				c.write(tc.written)
				orphan.start()
				c.onlyStops(orphan)
			})
		}
	}
}

// The restored majority has not yet written a differing entry, and its leader must not mistake
// the longer log for its own.
func TestALongerLogOfTheSameTermIsNotLost(t *testing.T) {
	for seed := range uint64(8) {
		c := newCluster(t, seed, 3)
		orphan := c.fork(func() {
			c.changeLeader()
			c.write(10)
		})
		c.leader()
		orphan.start()
		c.run(20 * time.Second)
		if orphan.fatal != nil {
			c.onlyStops(orphan)
			continue
		}
		c.write(3)
		c.converge()
	}
}

// TestWithoutAMajorityNobodyStops: two members that differ cannot tell which one is right.
func TestWithoutAMajorityNobodyStops(t *testing.T) {
	c := newCluster(t, 1, 3)
	orphan := c.fork(func() { c.write(10) })
	c.write(2)
	c.run(time.Second)
	c.nodes[2].crash()
	orphan.start()
	c.run(30 * time.Second)
	for n, other := range map[*node]record.NodeID{c.nodes[1]: 3, orphan: 1} {
		if s := n.group().Status(); n.fatal != nil || s.Leader != 0 || !slices.Equal(s.Differs, []record.NodeID{other}) {
			t.Errorf("node %d: %v, %+v", n.id, n.fatal, s)
		}
	}
	c.nodes[2].start()
	c.onlyStops(orphan)
}

// TestAFrozenLeaderStops: one member is restored while another is down, and the two outvote
// the only member that has the latest entries.
func TestAFrozenLeaderStops(t *testing.T) {
	for seed := range uint64(4) {
		c := newCluster(t, seed, 3, func(c *cluster) { c.awaitsUpgrade = seed%2 == 1 })
		c.write(3)
		c.converge()
		frozen := c.leader()
		down, restored := c.others(frozen)[0], c.others(frozen)[1]
		down.crash()
		old := restored.store.crash(c.rng)
		c.write(10)
		frozen.paused, c.restored = true, true
		c.isolate(frozen)
		restored.crash()
		restored.store = old
		restored.start()
		down.start()
		c.write(2)
		frozen.paused = false
		c.heal()
		c.onlyStops(frozen)
	}
}

// TestHistoriesOfOneLogAgree compares members that have applied different parts of one log, from
// different checkpoints on, with each other and with a fork of that log.
func TestHistoriesOfOneLogAgree(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	log := []mark{{index: 0, term: 1}}
	for i := record.Index(1); i < 1000; i++ {
		next := mark{i, log[i-1].term, record.LogTime(i)}
		switch rng.IntN(6) {
		case 0:
			next.term, next.time = next.term+1+record.Term(rng.IntN(2)), 0
		case 1:
			next.time = 0
		}
		log = append(log, next)
	}
	summary := func(log []mark, from, to int) history {
		h := history{{index: log[from].index, term: log[from].term}}
		for _, m := range log[from+1 : to+1] {
			h.note(m)
		}
		return h
	}
	for range 5000 {
		toA, toB := rng.IntN(len(log)), rng.IntN(len(log))
		a, b := summary(log, rng.IntN(toA+1), toA), summary(log, rng.IntN(toB+1), toB)
		if len(a) > maxHistory || a.contradicts(b, record.Index(min(toA, toB))) {
			t.Fatalf("up to %d: %v\nup to %d: %v", toA, a, toB, b)
		}
	}
	fork := slices.Clone(log)
	for i := 950; i < len(fork); i++ {
		fork[i].time *= 2
	}
	if !summary(log, 0, 999).contradicts(summary(fork, 900, 990), 990) {
		t.Error("the same terms at other times are taken for the same log")
	}
}

func TestHistoryInACheckpoint(t *testing.T) {
	m := cutMeta{
		header:  header{stamp: 1},
		self:    MemberOf(2, 1),
		history: history{{1, 1, 0}, {300, 2, 5}},
		conf:    &raftpb.ConfState{Voters: []uint64{2}},
	}
	golden := []byte{1, 6, 1, 0, 0, 0, 0, 0, 0, 0, 2, 0, 0, 0, 1, 0, 0, 0, 2, 1, 1, 0, 0xac, 2, 2, 10, 8, 2}
	if got, err := m.append(nil); err != nil || !bytes.Equal(got, golden) {
		t.Errorf("% x, %v; docs/format/replica.md says % x", got, err, golden)
	}
	got, err := parseCutMeta(golden)
	if err != nil || got.self != m.self || !slices.Equal(got.history, m.history) || len(got.conf.GetVoters()) != 1 {
		t.Errorf("%+v, %v", got, err)
	}
}

// Before the upgrade no history is sent or stored, because older versions would refuse the
// messages and the checkpoint.
func TestNoHistoryBeforeTheUpgrade(t *testing.T) {
	for _, histories := range []bool{false, true} {
		sent := false
		c := newCluster(t, 1, 3, func(c *cluster) {
			c.awaitsUpgrade, c.checkpointEvery = !histories, 5
			c.drop = func(_, _ record.NodeID, m Message) bool {
				sent = sent || m.History != nil
				return false
			}
		})
		c.write(20)
		_, _, conf, _ := c.nodes[1].store.Applied(1)
		if stored := conf[1]&flagHistory != 0; sent != histories || stored != histories {
			t.Errorf("allowed: %t, sent: %t, stored: %t", histories, sent, stored)
		}
	}
}
