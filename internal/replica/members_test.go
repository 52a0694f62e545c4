package replica

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"github.com/polylog-mq/polylog/internal/record"
)

// answer records the arguments of a done callback.
type answer struct {
	err     error
	settled bool
	times   int
}

func (a *answer) done(err error) { a.err, a.times = err, a.times+1 }

func (a *answer) placed(settled bool, err error) {
	a.settled = settled
	a.done(err)
}

// of returns the Place with the given nodes.
func (c *cluster) of(voters []record.NodeID, learners ...record.NodeID) (p Place) {
	member := func(id record.NodeID) MemberID {
		if n := c.nodes[id]; n != nil {
			return n.member()
		}
		return MemberOf(id, 0)
	}
	for _, id := range voters {
		p.Voters = append(p.Voters, member(id))
	}
	for _, id := range learners {
		p.Learners = append(p.Learners, member(id))
	}
	return p
}

// step takes a step towards a plan.
func (c *cluster) step(on *node, p Place) (settled bool, err error) {
	c.t.Helper()
	var a answer
	on.group().Place(p, a.placed)
	c.until("the step", func() bool { return a.times > 0 })
	if a.times != 1 {
		c.t.Fatalf("answered %d times", a.times)
	}
	return a.settled, a.err
}

// place calls Place on the current leader until the membership is p.
func (c *cluster) place(p Place) {
	c.t.Helper()
	for range 200 {
		settled, err := c.step(c.leader(), p)
		if settled {
			return
		}
		if err != nil && !errors.Is(err, ErrRefused) && !errors.Is(err, ErrNotLeader) && !errors.Is(err, ErrUnknown) {
			c.t.Fatal(err)
		}
		c.run(50 * time.Millisecond)
	}
	c.t.Fatalf("the members are never those of %v", p)
}

// isPlaced checks the number of voters and learners in a node's view of the group.
func (c *cluster) isPlaced(n *node, voters, learners int) {
	c.t.Helper()
	if s := n.group().Status(); len(s.Voters) != voters || len(s.Learners) != learners || s.Joint {
		c.t.Fatalf("node %d sees voters %v and learners %v, joint: %v", n.id, s.Voters, s.Learners, s.Joint)
	}
}

func TestMemberID(t *testing.T) {
	if m := MemberOf(7, 9); m.Node() != 7 || m.Revision() != 9 || uint64(m) != 7+9<<32 || MemberOf(7, 0) != 7 {
		t.Fatalf("%x: node %d, revision %d", uint64(m), m.Node(), m.Revision())
	}
}

func TestNextStep(t *testing.T) {
	old := MemberOf(3, 1)
	for _, tc := range []struct {
		what             string
		voters, learners []uint64 // current members
		p                Place
		changes          string
		votes            bool
	}{
		{"nothing to do", []uint64{1}, []uint64{2}, Place{[]MemberID{1}, []MemberID{2}}, "", false},
		{"newcomers first listen", []uint64{1}, nil, Place{Voters: []MemberID{1, 2, 3}}, "learner 2, learner 3", false},
		{"then all get votes at once", []uint64{1}, []uint64{2, 3}, Place{Voters: []MemberID{1, 2, 3}}, "voter 2, voter 3", true},
		{"a replacement", []uint64{1, 2, 3}, []uint64{4}, Place{Voters: []MemberID{1, 2, 4}}, "voter 4, remove 3", true},
		{"down to one", []uint64{1, 2, 3}, nil, Place{Voters: []MemberID{2}}, "remove 1, remove 3", true},
		{"a voter only listens", []uint64{1, 2, 3}, nil, Place{[]MemberID{1}, []MemberID{2, 3}}, "learner 2, learner 3", true},
		{"another replica of a node", []uint64{1, 2, 3}, []uint64{uint64(old)}, Place{Voters: []MemberID{1, 2, old}}, fmt.Sprintf("voter %d, remove 3", old), true},
	} {
		changes, votes := tc.p.next(&raftpb.ConfState{Voters: tc.voters, Learners: tc.learners})
		said := ""
		for _, c := range changes {
			said += fmt.Sprintf(", %s %d", map[raftpb.ConfChangeType]string{
				raftpb.ConfChangeAddNode: "voter", raftpb.ConfChangeAddLearnerNode: "learner", raftpb.ConfChangeRemoveNode: "remove",
			}[c.GetType()], c.GetNodeId())
		}
		said = said[min(2, len(said)):]
		if said != tc.changes || votes != tc.votes {
			t.Errorf("%s: %s, votes change: %v", tc.what, said, votes)
		}
	}
	for _, p := range []Place{
		{},
		{Voters: []MemberID{1, 2}},
		{Voters: []MemberID{1, 2, 2}},
		{Voters: []MemberID{0}},
		{[]MemberID{1}, []MemberID{1}},
	} {
		if p.valid() {
			t.Errorf("%v was taken", p)
		}
	}
}

func TestOneMemberBecomesThreeAndOneAgain(t *testing.T) {
	c := newCluster(t, 20, 1, func(c *cluster) { c.checkpointEvery = 3 })
	l := c.leader()
	c.must(l.propose(1, 200, 100))
	c.addNode(2)
	c.addNode(3)
	three := c.of([]record.NodeID{1, 2, 3})
	if settled, err := c.step(l, three); settled || err != nil {
		t.Fatalf("the newcomers were not added: %v, %v", settled, err)
	}
	c.isPlaced(l, 1, 2)
	if _, err := c.step(l, three); !errors.Is(err, ErrRefused) {
		t.Fatalf("who holds nothing got a vote: %v", err)
	}
	c.must(l.propose(1000, 20, 100))
	c.place(three)
	c.must(l.propose(10_000, 20, 100))
	c.converge()
	c.sameData()
	c.isPlaced(c.nodes[3], 3, 0)
	if c.seen["MsgSnap"] == 0 {
		t.Fatal("new members got no snapshot")
	}
	for i := range 10 {
		c.must(l.propose(uint64(15_000+i), 1, 10)) // so that a checkpoint includes the new members
	}
	c.nodes[3].crash()
	c.nodes[3].start()
	c.isPlaced(c.nodes[3], 3, 0)
	if got := c.nodes[3].group().self; got != c.nodes[3].member() {
		t.Fatalf("after a restart it takes itself for %x", uint64(got))
	}
	c.nodes[1].crash()
	c.must(c.leader().propose(20_000, 20, 100)) // two of three are enough
	c.nodes[1].start()
	c.converge()
	last := c.others(c.leader())[0]
	c.place(c.of([]record.NodeID{last.id}))
	for _, n := range c.others(last) {
		n.crash()
	}
	if c.leader() != last {
		t.Fatal("another one leads")
	}
	c.must(last.propose(30_000, 5, 10))
	c.run(time.Second)
	if d, ok := c.clock.Next(); ok && last.group().needsTicks() {
		t.Fatalf("a member alone again has a timer, due in %v", d)
	}
}

// While a group grows from one voter to three, it survives the permanent loss of a new member
// at any stage.
func TestANewcomerThatDiesStopsNobody(t *testing.T) {
	for _, when := range []string{"as a learner", "in the joint change", "as a voter"} {
		t.Run(when, func(t *testing.T) {
			c := newCluster(t, 21, 1)
			l := c.leader()
			c.must(l.propose(1, 10, 10))
			dead := c.addNode(2)
			c.addNode(3)
			p := c.of([]record.NodeID{1, 2, 3})
			if _, err := c.step(l, p); err != nil {
				t.Fatal(err)
			}
			c.must(l.propose(100, 10, 10))
			switch when {
			case "as a learner":
				dead.crash()
			case "in the joint change":
				c.converge()
				c.run(50 * time.Millisecond)
				var a answer
				l.group().Place(p, a.placed)
				c.until("the joint change", func() bool { return l.group().Status().Joint })
				dead.crash()
				c.until("its end", func() bool { return a.times > 0 })
				if a.err != nil || !a.settled {
					t.Fatal(a.err)
				}
			default:
				c.place(p)
				dead.crash()
			}
			c.must(l.propose(1000, 10, 10))
			c.addNode(4)
			c.place(c.of([]record.NodeID{1, 3, 4}))
			c.must(c.leader().propose(2000, 10, 10))
			c.isPlaced(c.leader(), 3, 0)
		})
	}
}

// Two of five members are lost permanently. One of them is replaced, and the leader is lost
// right after it reports that change.
func TestARemovalSurvivesTheLossOfTheLeader(t *testing.T) {
	c := newCluster(t, 28, 5)
	l := c.leader()
	c.must(l.propose(1, 10, 10))
	o := c.others(l)
	o[0].crash()
	o[1].crash()
	c.place(c.of([]record.NodeID{l.id, o[2].id, o[3].id}))
	for _, n := range o[2:] {
		n.crash()
	}
	l.crash()
	c.run(10 * time.Millisecond) // its last messages are lost
	for _, n := range o[2:] {
		n.start()
	}
	c.must(c.leader().propose(100, 10, 10))
	c.isPlaced(c.leader(), 3, 0)
}

// TestTheLastVoterRestartsAlone: the member that remains finishes a removal begun in an
// earlier term. Once it reports that, it must not need the others after a crash.
func TestTheLastVoterRestartsAlone(t *testing.T) {
	c := newCluster(t, 29, 3)
	l := c.leader()
	one := c.of([]record.NodeID{l.id})
	l.group().Post(func() { // like an earlier leader's change: no caller waits for it
		changes, _ := one.next(l.group().conf)
		if err := l.group().node.ProposeConfChange(&raftpb.ConfChangeV2{Changes: changes}); err != nil {
			t.Error(err)
		}
	})
	c.until("the end of the change", func() bool { return l.group().alone() })
	c.must(l.propose(1, 1, 10))
	c.place(one)
	for _, n := range c.others(l) {
		n.crash()
	}
	l.crash()
	l.start()
	c.until("the member leads again", func() bool { return l.group().IsLeader() })
}

// A member elected during the change that removes it completes that change, and its pending
// writes may complete afterwards.
func TestALeaderIsRemovedBeforeItsWritesEnd(t *testing.T) {
	c := newCluster(t, 30, 5)
	l := c.leader()
	o := c.others(l)
	three := c.of([]record.NodeID{o[0].id, o[1].id, o[2].id})
	g := l.group()
	g.Post(func() {
		changes, _ := three.next(g.conf)
		if err := g.node.ProposeConfChange(&raftpb.ConfChangeV2{Changes: changes}); err != nil {
			t.Error(err)
		}
	})
	c.until("the joint change", g.joint)
	l.slow = true // the entry that ends the joint change is durable, and the next one is not
	l.propose(1, 1, 10)
	c.until("the removal", func() bool { return !g.joint() })
	l.slow = false
	c.run(time.Second)
	if g.stopped {
		t.Fatal("the member has failed")
	}
}

// A leadership transfer fails when its target is removed: a sole member gets no ticks for a
// timeout, and proposes nothing during a transfer.
func TestAHandOverEndsWhenItsTargetIsRemoved(t *testing.T) {
	c := newCluster(t, 29, 3)
	l := c.leader()
	g, one := l.group(), c.of([]record.NodeID{l.id})
	var result error
	g.Post(func() {
		changes, _ := one.next(g.conf)
		if err := g.node.ProposeConfChange(&raftpb.ConfChangeV2{Changes: changes}); err != nil {
			t.Error(err)
		}
		g.handOver(g.successor(func(MemberID) bool { return true }), func(err error) { result = err })
		g.handing.asked = true // as if Raft's request had been lost
	})
	c.until("the end of the change", g.alone)
	if !errors.Is(result, ErrRefused) {
		t.Fatalf("the hand-over has ended with %v", result)
	}
	c.must(l.propose(1, 1, 10))
}

// TestAJointChangeEndsAfterAFailedHandOver: Raft drops the entry that ends the change during the
// hand-over, and no proposal follows.
func TestAJointChangeEndsAfterAFailedHandOver(t *testing.T) {
	c := newCluster(t, 30, 3)
	l := c.leader()
	c.addNode(4)
	c.place(c.of([]record.NodeID{1, 2, 3}, 4))
	c.converge()
	g, stays := l.group(), c.others(l)[0].id
	c.drop = func(_, _ record.NodeID, m Message) bool { return m.Raft.GetType() == raftpb.MsgTimeoutNow }
	var placed, handed answer
	g.Place(c.of([]record.NodeID{l.id, stays, 4}), placed.placed)
	g.HandOver(stays, handed.done)
	c.until("the end of the hand-over", func() bool { return handed.times > 0 })
	c.until("the end of the change", func() bool { return placed.times > 0 })
	if !errors.Is(handed.err, ErrRefused) || !placed.settled {
		t.Fatalf("the hand-over has ended with %v, and the change with %+v", handed.err, placed)
	}
	c.isPlaced(l, 3, 0)
}

// TestTheLastVoterLearnsOfTheRemoval: a leader commits its own removal and steps down before
// the remaining voter hears of the commit. The removed members have longer logs, so they
// refuse their votes, and they cannot campaign themselves.
func TestTheLastVoterLearnsOfTheRemoval(t *testing.T) {
	c := newCluster(t, 31, 3)
	l := c.leader()
	last := c.others(l)[0]
	one := c.of([]record.NodeID{last.id})
	var leave uint64 // the index of the entry that ends the joint change
	c.drop = func(_, to record.NodeID, m Message) bool {
		entries := m.Raft.GetEntries()
		if n := len(entries); n > 0 && leave == 0 && l.group().joint() && entries[n-1].GetType() == raftpb.EntryConfChangeV2 {
			leave = entries[n-1].GetIndex()
			l.propose(1, 1, 10)
		}
		later := len(entries) > 0 && entries[len(entries)-1].GetIndex() > leave
		return to == last.id && l.group().isLeader && leave > 0 && (later || m.Raft.GetCommit() >= leave)
	}
	l.group().Post(func() {
		changes, _ := one.next(l.group().conf)
		if err := l.group().node.ProposeConfChange(&raftpb.ConfChangeV2{Changes: changes}); err != nil {
			t.Error(err)
		}
	})
	c.until("the leader has left", func() bool { return !l.group().isLeader })
	c.until("the remaining member leads", func() bool { return last.group().IsLeader() })
}

// A leader that is to be removed transfers leadership first, so that no proposal gets an
// unknown outcome.
func TestALeaderThatIsToGoHandsOver(t *testing.T) {
	c := newCluster(t, 29, 3)
	l := c.leader()
	o := c.others(l)
	c.addNode(4)
	p := c.of([]record.NodeID{o[0].id, o[1].id, 4})
	var ps []*command
	var a answer
	for i := 0; !errors.Is(a.err, ErrNotLeader) && i < 10_000; i++ {
		if a.times > 0 || i == 0 {
			a = answer{}
			l.group().Place(p, a.placed)
		}
		ps = append(ps, l.propose(c.nextID(), 1, 10)...)
		c.run(400 * time.Microsecond)
	}
	c.until("all answers", func() bool { return settled(ps) })
	done, refused := count(ps, is(nil)), count(ps, is(ErrNotLeader))
	if done == 0 || refused == 0 || done+refused != len(ps) {
		t.Fatalf("of %d, %d were done and %d refused", len(ps), done, refused)
	}
	c.place(p)
	l.crash()
	c.must(c.leader().propose(c.nextID(), 1, 10))
	c.isPlaced(c.leader(), 3, 0)
}

func TestChangesOfMembersAreForTheLeader(t *testing.T) {
	c := newCluster(t, 21, 3)
	l := c.leader()
	f := c.others(l)[0]
	all := []record.NodeID{1, 2, 3}
	if _, err := c.step(f, c.of(all, 9)); !errors.Is(err, ErrNotLeader) {
		t.Fatalf("a follower answered %v", err)
	}
	// Only one change runs at a time.
	var first, second answer
	l.group().Place(c.of(all, 8), first.placed)
	l.group().Place(c.of(all, 9), second.placed)
	c.until("answers", func() bool { return first.times+second.times == 2 })
	if first.err != nil || !first.settled || !errors.Is(second.err, ErrRefused) {
		t.Fatalf("%v, %v", first.err, second.err)
	}
	if _, err := c.step(l, c.of(all[:2])); !errors.Is(err, ErrRefused) {
		t.Fatalf("two voters: %v", err)
	}
	// A leader that is deposed cannot know the outcome.
	c.isolate(l)
	if _, err := c.step(l, c.of(all, 9)); !errors.Is(err, ErrUnknown) {
		t.Fatalf("an isolated leader answered %v", err)
	}
}

func TestALearnerDoesNotCount(t *testing.T) {
	c := newCluster(t, 22, 1)
	l := c.leader()
	n := c.addNode(2)
	c.place(c.of([]record.NodeID{1}, 2))
	c.converge()
	n.crash()
	c.must(l.propose(1, 10, 10)) // commits do not need the learner
	n.start()
	l.crash()
	c.run(10 * time.Second)
	if n.group().IsLeader() {
		t.Fatal("a learner leads")
	}
	l.start()
	c.must(c.leader().propose(100, 10, 10))
	c.converge()
}

// A node that was removed from a group and returns with an empty disk does not answer for its
// earlier replica.
func TestAnEarlierReplicaHasNoSay(t *testing.T) {
	c := newCluster(t, 23, 3)
	l := c.leader()
	c.must(l.propose(1, 10, 10))
	n := c.others(l)[0]
	n.crash()
	c.order = slices.DeleteFunc(c.order, func(id record.NodeID) bool { return id == n.id })
	again := c.addNode(n.id) // with an empty disk
	c.run(3 * time.Second)
	if at := again.group().Applied(); at > 0 {
		t.Fatalf("it took what was for another, up to %d", at)
	}
	if err := again.host.writeFirstCut(1, 7, nil); !errors.Is(err, ErrOtherReplica) {
		t.Fatalf("it joined as a third one: %v", err)
	}
	c.place(c.of([]record.NodeID{1, 2, 3}))
	c.others(again)[0].crash()
	c.must(c.leader().propose(100, 10, 10)) // the new replica is part of the quorum
	if got := again.group().Status().Voters; len(got) != 3 {
		t.Fatalf("the voters are %v", got)
	}
}

func TestStatusTellsOfTheMembers(t *testing.T) {
	c := newCluster(t, 24, 3)
	l := c.leader()
	gone := c.others(l)[0]
	gone.crash()
	c.run(3 * time.Second)
	c.must(l.propose(1, 1, 10))
	c.run(2 * time.Second)
	s := l.group().Status()
	if !s.Ready || s.Leader != l.id || len(s.Peers) != 2 {
		t.Fatalf("%+v", s)
	}
	for _, p := range s.Peers {
		if well := p.Node != gone.id; !p.Voter || p.Active != well || p.CaughtUp != well || (p.Behind == 0) != well {
			t.Errorf("%+v", p)
		}
	}
	if s := c.others(l)[1].group().Status(); s.Ready || len(s.Peers) > 0 || s.Leader != l.id {
		t.Errorf("a follower says %+v", s)
	}
}

// TestAFewEntriesCanBeTooMany: a member answers heartbeats, but one entry does not reach it.
// A leader that is left alone gets no more ticks, and must still stop listing its former peers.
func TestStatusForgetsRemovedMembers(t *testing.T) {
	c := newCluster(t, 24, 3)
	l := c.leader()
	c.run(2 * time.Second)
	c.place(c.of([]record.NodeID{l.id}))
	c.run(2 * time.Second)
	if s := l.group().Status(); !s.Ready || len(s.Peers) > 0 {
		t.Errorf("%+v", s)
	}
}

func TestAFewEntriesCanBeTooMany(t *testing.T) {
	for name, x := range map[string]struct {
		size  int
		after time.Duration
	}{"an old entry": {10, 4 * time.Second}, "a large entry": {lagBytes + 2*markStep, 0}} {
		c := newCluster(t, 25, 3, func(c *cluster) { c.tune = defaultTuning() })
		l := c.leader()
		c.must(l.propose(1, 1, 10))
		c.run(3 * time.Second)
		stuck := c.others(l)[0]
		c.drop = func(_, to record.NodeID, m Message) bool { return to == stuck.id && m.Raft.GetType() == raftpb.MsgApp }
		c.must(l.propose(2, 1, x.size))
		c.run(x.after)
		g := l.group()
		g.node.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
			p.RecentActive = true // Raft clears this flag periodically
			if node := MemberID(id).Node(); !g.follows(&p) || node != l.id && g.inSync(&p) != (node != stuck.id) {
				t.Errorf("%s is missing on node %d: node %d is %v, and in sync: %t", name, stuck.id, node, &p, g.inSync(&p))
			}
		})
	}
}
