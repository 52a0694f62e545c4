package replica

import (
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/polylog-mq/polylog/internal/record"
)

// A member leads without Raft, gains other members and loses them again. Term and leader do not
// change, and every command succeeds.
func TestLeadingAlone(t *testing.T) {
	c := newCluster(t, 81, 1, func(c *cluster) { c.checkpointEvery = 7 })
	l := c.leader()
	g := l.group()
	ticket := uint64(0)
	propose := func(count int) []*command {
		ticket += 1000
		return l.propose(ticket, count, 50)
	}
	if g.node != nil {
		t.Fatal("Raft is still there")
	}
	c.must(propose(5))
	_, term := g.Leader()
	for round := range 3 {
		c.addNode(record.NodeID(2*round + 2))
		c.addNode(record.NodeID(2*round + 3))
		learners := c.of(c.order[:1], c.order[1:]...)
		l.slow = true
		ps := propose(3)
		c.settle() // one entry is in flight
		var added, second answer
		g.Place(learners, added.placed)
		g.Place(c.of(c.order[:1]), second.placed)
		ps = append(ps, propose(3)...)
		c.settle()
		if added.times > 0 || second.err == nil || g.node != nil || !g.IsLeader() {
			t.Fatalf("answers %v and %v; leads: %v", added, second, g.IsLeader())
		}
		l.slow = false
		c.must(ps)
		c.until("the learner", func() bool { return added.times > 0 })
		if added.err != nil || g.node == nil {
			t.Fatal(added.err)
		}
		c.must(propose(3))
		c.converge()
		if round > 0 {
			c.place(c.of(c.order))
		}
		c.must(propose(3))
		c.converge()
		c.sameData()
		c.place(c.of(c.order[:1]))
		for _, n := range c.others(l) {
			n.crash()
		}
		c.order = []record.NodeID{1}
		c.must(propose(3))
		if g.node != nil {
			t.Fatal("Raft is still there")
		}
		if round == 1 {
			l.crash()
			l.start()
			c.until("the member leads again", func() bool { return l.group().IsLeader() })
			g = l.group()
			_, term = g.Leader()
		}
	}
	if _, now := g.Leader(); now != term {
		t.Fatalf("the term was %d and is %d", term, now)
	}
	if leads := l.machine().leads; slices.Index(leads, true) != len(leads)-1 {
		t.Fatalf("the state machine was told %v", leads)
	}
	inOrder(t, l.machine())
}

// Messages from a former member are ignored while the remaining member leads alone.
func TestAFormerMemberIsIgnored(t *testing.T) {
	c := newCluster(t, 84, 1)
	l := c.leader()
	g := l.group()
	_, term := g.Leader()
	before := g.Applied()
	for _, kind := range []raftpb.MessageType{raftpb.MsgVote, raftpb.MsgPreVote, raftpb.MsgApp, raftpb.MsgHeartbeat, raftpb.MsgAppResp} {
		l.host.Receive(9, Message{Group: 1, Raft: &raftpb.Message{
			Type: kind.Enum(), From: new(uint64(9)), To: new(uint64(1)), Term: new(uint64(term) + 5), LogTerm: new(uint64(term) + 5),
			Index: new(uint64(1000)), Context: []byte("CampaignTransfer"),
		}})
	}
	g.HandOver(9, func(error) {})
	c.settle()
	if g.Applied() != before || !g.IsLeader() || len(c.seen) > 0 {
		t.Fatalf("applied %d, leads: %v, messages %v", g.Applied(), g.IsLeader(), c.seen)
	}
}

// A pending membership change is answered when the host stops.
func TestAChangeAskedOfAHostThatStops(t *testing.T) {
	c := newCluster(t, 82, 1)
	l := c.leader()
	l.slow = true
	ps := l.propose(1, 1, 10)
	c.settle()
	var a answer
	l.group().Place(c.of(c.order, 2), a.placed)
	c.settle()
	l.host.Close()
	if a.times != 1 || !is(ErrStopped)(a.err) || !is(ErrUnknown)(ps[0].err) {
		t.Fatalf("the change was answered %d times, %v; the command %v", a.times, a.err, ps[0].err)
	}
}

// Raft resumes from the log, however many entries were written without Raft or compacted.
func TestRaftAfterManyEntries(t *testing.T) {
	for _, every := range []int{0, 10} {
		c := newCluster(t, 83, 1, func(c *cluster) { c.checkpointEvery = every })
		l := c.leader()
		for i := range 300 {
			c.must(l.propose(uint64(1+i), 1, 10))
		}
		applied := l.group().Applied()
		c.addNode(2)
		c.place(c.of(c.order[:1], 2))
		c.converge()
		if now := l.group().Applied(); now <= applied {
			t.Fatalf("applied %d entries, and then %d", applied, now)
		}
		c.sameData()
		c.nodes[2].crash()
		l.crash()
		l.start()
		c.must(c.leader().propose(1000, 1, 10))
	}
}

// TestDamagedLogOfAGroupThatBeganAlone: a new member that needs damaged entries gets a snapshot.
func TestDamagedLogOfAGroupThatBeganAlone(t *testing.T) {
	c := newCluster(t, 85, 1)
	l := c.leader()
	c.must(l.propose(1, 10, 10))
	if l.group().node != nil {
		t.Fatal("Raft is still there")
	}
	f := c.addNode(2)
	c.place(c.of(c.order[:1], 2))
	c.converge()
	f.crash()
	c.must(l.propose(100, 10, 10))
	c.run(time.Second) // the entries in flight are lost
	l.mem().damaged = true
	l.host.startCut() // as the repair of a real store does
	f.start()
	c.until("the learner has caught up", func() bool { return l.fatal != nil || f.group().Applied() >= l.group().Applied() })
	if l.fatal != nil || f.host.Installed() == 0 {
		t.Fatalf("the leader ended with %v; %d snapshots were installed", l.fatal, f.host.Installed())
	}
}

// bulkBlob is a proposal whose bytes Apply does not retain.
type bulkBlob struct{ blob }

func (*bulkBlob) Bulk() int { return 0 }

// The only allocations between a proposal and its answer are the store's entry, its temporary
// references, and its data if Apply may retain it.
func TestASmallEntryAllocatesLittle(t *testing.T) {
	if raceDetector {
		t.Skip("the race detector makes pools forget")
	}
	small := blob{bytes: make([]byte, 100), done: make(chan error, 1)}
	for _, tc := range []struct {
		what string
		p    Proposal
		most float64
	}{{"kept", &small, 3}, {"bulk", &bulkBlob{small}, 2}} {
		t.Run(tc.what, func(t *testing.T) {
			h, s := openBench(t, vfs.NewMem(), "data", 1, Options{Loops: 1})
			defer s.Close()
			drain := func() {
				for h.Step(0) || s.Flush() || h.StepWork() {
				}
			}
			drain()
			entry := func() {
				h.Group(0).Propose(tc.p)
				drain()
				if err := <-small.done; err != nil {
					t.Fatal(err)
				}
			}
			for range 1000 {
				entry()
			}
			if got := testing.AllocsPerRun(1000, entry); got > tc.most {
				t.Errorf("an entry allocates %v times", got)
			}
		})
	}
}
