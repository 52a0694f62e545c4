package replica

import (
	"errors"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/polylog-mq/polylog/internal/record"
)

func TestReadIndex(t *testing.T) {
	c := newCluster(t, 23, 3)
	l := c.leader()
	for _, n := range append(c.others(l), l) {
		c.must(l.propose(uint64(n.id)*100, 10, 10))
		committed := l.group().Applied()
		var a answer
		n.group().ReadIndex(a.done)
		n.group().ReadIndex(a.done)
		c.until("the reads", func() bool { return a.times == 2 })
		if a.err != nil || n.group().Applied() < committed {
			t.Fatalf("node %d: %v, applied %d of %d", n.id, a.err, n.group().Applied(), committed)
		}
	}
}

// Followers acknowledge what they commit without the leader, so a read at the leader must wait for it.
func TestLeaderWithSlowDiskReadsWhatFollowersApplied(t *testing.T) {
	c := newCluster(t, 23, 3)
	l := c.leader()
	c.must(l.propose(100, 1, 10))
	follower, before := c.others(l)[0].group(), l.group().Applied()
	l.slow = true
	l.propose(200, 1, 10)
	c.until("a follower's apply", func() bool { return follower.Applied() > before })
	if l.group().Applied() != before {
		t.Fatal("the leader applied an entry that it has not written")
	}
	var seen record.Index
	l.group().PostAfterCommitted(func() { seen = l.group().Applied() })
	c.settle()
	l.slow = false
	c.until("the read", func() bool { return seen > 0 })
	if seen <= before {
		t.Fatalf("the read saw entry %d, and a follower had applied %d", seen, before+1)
	}
}

func TestReadIndexNeverLies(t *testing.T) {
	c := newCluster(t, 24, 3)
	old := c.leader()
	c.isolate(old)
	var a answer
	c.until("another leader", func() bool {
		for _, o := range c.others(old) {
			if o.group().IsLeader() {
				return true
			}
		}
		// The old leader cannot know whether it still leads.
		old.group().ReadIndex(a.done)
		return false
	})
	asked := a.times
	old.group().ReadIndex(a.done)
	c.run(10 * time.Second)
	if a.err == nil || a.times <= asked {
		t.Fatalf("the last answer is %v", a.err)
	}
	old.group().ReadIndex(func(err error) {
		if err == nil {
			t.Error("a member without a leader read")
		}
	})
	c.settle()
}

func TestReadIndexGivesUp(t *testing.T) {
	c := newCluster(t, 25, 3)
	l := c.leader()
	f := c.others(l)[0]
	c.drop = func(from, _ record.NodeID, m Message) bool {
		return from == f.id && m.Raft.GetType().String() == "MsgReadIndex"
	}
	var a answer
	f.group().ReadIndex(a.done)
	c.until("an answer", func() bool { return a.times > 0 })
	if !errors.Is(a.err, ErrUnknown) {
		t.Fatalf("the answer is %v", a.err)
	}
}

// TestReadIndexAfterARestart delivers, after a restart, the response to a ReadIndex request
// from before the restart.
func TestReadIndexAfterARestart(t *testing.T) {
	c := newCluster(t, 27, 3)
	l := c.leader()
	f := c.others(l)[0]
	c.converge()
	var old *raftpb.Message
	c.drop = func(_, to record.NodeID, m Message) bool {
		if to == f.id && m.Raft.GetType() == raftpb.MsgReadIndexResp {
			old = m.Raft
		}
		return old == m.Raft
	}
	var a, b answer
	f.group().ReadIndex(a.done)
	c.until("the answer on its way", func() bool { return old != nil })
	f.crash()
	c.must(l.propose(1, 10, 10))
	f.start()
	c.until("the member has what it asked for", func() bool {
		lead, _ := f.group().Leader()
		return lead == l.id && uint64(f.group().Applied()) >= old.GetIndex()
	})
	c.isolate(f)
	f.group().ReadIndex(b.done)
	c.settle()
	f.host.Receive(l.id, Message{Group: 1, Raft: old})
	c.settle()
	if b.times != 0 {
		t.Fatalf("an old answer was taken for a new one: %v", b.err)
	}
}

func TestReadIndexAlone(t *testing.T) {
	c := newCluster(t, 26, 1)
	n := c.leader()
	var a answer
	n.group().ReadIndex(a.done)
	c.settle()
	if a.times != 1 || a.err != nil {
		t.Fatalf("answered %d times, %v", a.times, a.err)
	}
}

// TestReadIndexOfASoleVoter crashes the only voter of a group that also has a learner. The
// voter becomes leader again before it knows its earlier commit index.
func TestReadIndexOfASoleVoter(t *testing.T) {
	c := newCluster(t, 28, 1)
	voter, learner := c.leader(), c.addNode(2)
	c.place(c.of([]record.NodeID{1}, 2))
	c.converge()
	c.isolate(learner)
	c.must(voter.propose(1, 10, 10))
	committed := voter.group().Applied()
	voter.mem().queue = nil // the commit index is not synced
	voter.crash()
	c.heal()
	voter.start()
	voter.slow = true
	c.until("a vote", voter.store.Flush) // its first entry is not written
	c.run(300 * time.Millisecond)
	answers := 0
	read := func() {
		for _, n := range []*node{voter, learner} {
			n.group().ReadIndex(func(err error) {
				if err != nil {
					return
				}
				answers++
				if n.group().Applied() < committed {
					t.Errorf("node %d reads at entry %d, and %d was acknowledged", n.id, n.group().Applied(), committed)
				}
			})
		}
		c.run(300 * time.Millisecond)
	}
	read()
	voter.slow = false
	c.converge()
	read()
	if answers < 2 {
		t.Errorf("%d reads are answered", answers)
	}
}

// TestReadIndexIsRepeated drops the first request, as happens on a connection that the leader
// has closed.
func TestReadIndexIsRepeated(t *testing.T) {
	c := newCluster(t, 25, 3)
	f := c.others(c.leader())[0]
	c.converge()
	sent := 0
	c.drop = func(from, _ record.NodeID, m Message) bool {
		if from != f.id || m.Raft.GetType() != raftpb.MsgReadIndex {
			return false
		}
		sent++
		return sent == 1
	}
	var a answer
	f.group().ReadIndex(a.done)
	c.until("an answer", func() bool { return a.times > 0 })
	if a.err != nil || sent != 2 {
		t.Fatalf("the answer is %v after %d requests", a.err, sent)
	}
}
