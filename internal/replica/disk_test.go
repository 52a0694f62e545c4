package replica

import (
	"errors"
	"slices"
	"testing"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"github.com/polylog-mq/polylog/internal/record"
)

// A node with a slow disk transfers its leaderships. Only proposals in flight get an unknown
// outcome, and the node continues as a follower.
func TestASlowDiskGivesItsLeadersAway(t *testing.T) {
	c := newCluster(t, 90, 3)
	l := c.leader()
	c.must(l.propose(1, 5, 10))
	c.converge()
	l.slow = true
	began := c.clock.Mono()
	ps := l.propose(100, 3, 10)
	c.until("another leader", func() bool {
		ps = append(ps, l.propose(c.nextID(), 1, 10)...)
		for _, o := range c.others(l) {
			if o.group().IsLeader() {
				return true
			}
		}
		return false
	})
	if took := c.clock.Mono() - began; took > 3*time.Second {
		t.Errorf("it took %v", took)
	}
	if s := l.host.Stalled(); s < time.Second {
		t.Errorf("the disk is said to stall for %v", s)
	}
	c.until("all answers", func() bool { return settled(ps) })
	if unknown, refused := count(ps, is(ErrUnknown)), count(ps, is(ErrNotLeader)); unknown == 0 || refused == 0 || unknown+refused != len(ps) {
		t.Errorf("of %d, %d are in doubt and %d refused", len(ps), unknown, refused)
	}
	c.must(c.leader().propose(1000, 5, 10))
	l.slow = false
	c.converge()
	if s := l.host.Stalled(); s != 0 || l.fatal != nil {
		t.Errorf("the disk is said to stall for %v; %v", s, l.fatal)
	}
}

// A leader whose entries do not reach its followers reports that, and can step down although no transfer would complete.
func TestALeaderWithLateCommitsStepsDown(t *testing.T) {
	c := newCluster(t, 92, 3)
	l := c.leader()
	c.must(l.propose(1, 1, 10))
	l.group().Abdicate()
	c.run(3 * time.Second)
	if !l.group().IsLeader() {
		t.Fatal("a leader without late commits has stepped down")
	}
	c.drop = func(from, _ record.NodeID, m Message) bool { return from == l.id && m.Raft.GetType() == raftpb.MsgApp }
	late := l.propose(2, 1, 10)
	c.run(5 * time.Second)
	if delay := l.group().CommitDelay(); delay < 4*time.Second {
		t.Errorf("the commit is said to have waited for %v", delay)
	}
	l.group().Abdicate()
	c.run(electionTicks * tickInterval / 2) // no election timer has run out yet
	if !slices.ContainsFunc(c.others(l), func(n *node) bool { return n.group().IsLeader() }) {
		t.Error("no other member leads")
	}
	if !settled(late) || l.group().CommitDelay() != 0 {
		t.Errorf("the former leader still waits, for %v", l.group().CommitDelay())
	}
}

// A hung disk stops the process, but only if the other members make progress without it.
func TestAHangingDiskEndsTheProcess(t *testing.T) {
	for _, all := range []bool{false, true} {
		c := newCluster(t, 91, 3)
		l := c.leader()
		for _, n := range c.nodes {
			n.slow = all || n == l
		}
		l.propose(1, 1, 10)
		c.run(18 * time.Second)
		if l.fatal != nil {
			t.Fatalf("it ended too early: %v", l.fatal)
		}
		c.run(10 * time.Second)
		for _, n := range c.nodes {
			if ended := errors.Is(n.fatal, ErrDiskHangs); ended != (n == l && !all) {
				t.Errorf("all hang: %v; node %d: %v", all, n.id, n.fatal)
			}
		}
	}
}

// A leader that hears from a majority but cannot replicate its entries answers its callers and
// steps down.
func TestALeaderWhoseLogStandsStillGoes(t *testing.T) {
	c := newCluster(t, 92, 3)
	l := c.leader()
	c.converge()
	c.drop = func(from, _ record.NodeID, m Message) bool { return from == l.id && m.Class() == ClassLog }
	ps := l.propose(1, 20, 10)
	c.until("another leader", func() bool { return c.leader() != l })
	if !settled(ps) {
		t.Fatal("callers wait")
	}
	c.must(c.leader().propose(100, 20, 10))
	c.run(time.Minute)
	if c.leader() == l {
		t.Fatal("it leads again")
	}
}

func TestUnreachableMembersAreProbed(t *testing.T) {
	c := newCluster(t, 93, 3)
	l := c.leader()
	c.must(l.propose(1, 5, 10))
	c.converge()
	f := c.others(l)[0]
	c.isolate(f)
	l.host.Unreachable(f.id)
	f.host.Unreachable(l.id) // a follower ignores this
	c.settle()
	l.group().node.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
		if want := id == uint64(f.id); (p.State == tracker.StateProbe) != want {
			t.Errorf("member %d: %v", id, p.State)
		}
	})
	c.heal()
	c.must(l.propose(100, 5, 10))
	c.converge()
}

func TestPace(t *testing.T) {
	p := pace{rate: 1000}
	for _, step := range []struct {
		at    time.Duration
		ready bool
		take  int
	}{
		{0, false, 0},
		{100 * time.Millisecond, true, 50},
		{100 * time.Millisecond, true, 250}, // more than the remaining budget
		{200 * time.Millisecond, false, 0},
		{300 * time.Millisecond, false, 0},
		{301 * time.Millisecond, true, 0},
		{time.Hour, true, 100}, // the budget accumulates for at most one tick
		{time.Hour, false, 0},
	} {
		if got := p.ready(step.at); got != step.ready {
			t.Fatalf("at %v: ready %v, %d bytes left", step.at, got, p.left)
		}
		p.spent(step.take)
	}
}

// A follower with a full disk keeps running, does not block the other members, and catches up
// once it has space.
func TestAFullFollowerLags(t *testing.T) {
	c := newCluster(t, 95, 3)
	l := c.leader()
	c.must(l.propose(1, 10, 10))
	c.converge()
	f := c.others(l)[0]
	f.mem().full = true
	for i := range uint64(10) {
		c.must(l.propose(100+10*i, 10, 100))
		c.run(3 * time.Second)
	}
	if f.group().Applied() >= l.group().Applied() || c.leader() != l || f.fatal != nil {
		t.Fatalf("it is at %d of %d; %v", f.group().Applied(), l.group().Applied(), f.fatal)
	}
	f.mem().full = false
	c.converge()
	c.sameData()
}
