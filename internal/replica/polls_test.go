package replica

import (
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/polylog-mq/polylog/internal/record"
)

// The polls of a large group share one round of heartbeats, and still see every earlier commit.
func TestPollsShareOneRead(t *testing.T) {
	c := newCluster(t, 31, 7)
	leader := c.leader()
	followers := c.others(leader)
	c.converge()
	rounds := map[string]bool{}
	c.drop = func(_, to record.NodeID, m Message) bool {
		if m.Raft.GetType() == raftpb.MsgHeartbeat && len(m.Raft.GetContext()) > 0 {
			rounds[string(m.Raft.GetContext())] = true
		}
		return to == followers[0].id && m.Raft.GetType() == raftpb.MsgApp
	}
	c.must(leader.propose(c.nextID(), 3, 10))
	committed, answers := leader.group().Applied(), make([]answer, len(followers))
	for i, f := range followers {
		f.group().Poll(answers[i].done)
	}
	c.run(250 * time.Millisecond)
	for i, a := range answers[1:] {
		if a.times != 1 || a.err != nil || followers[i+1].group().Applied() < committed {
			t.Errorf("node %d: %+v", followers[i+1].id, a)
		}
	}
	if answers[0].times > 0 || len(rounds) > 2 { // the polls may arrive on both sides of a tick
		t.Errorf("%d rounds; the member that lacks entries has the answer %+v", len(rounds), answers[0])
	}
}

func TestDeposedLeaderAnswersNoPoll(t *testing.T) {
	c := newCluster(t, 32, 7)
	leader := c.leader()
	follower := c.others(leader)[0]
	c.converge()
	c.drop = func(from, to record.NodeID, _ Message) bool {
		inside := func(n record.NodeID) bool { return n == leader.id || n == follower.id }
		return inside(from) != inside(to)
	}
	var a answer
	follower.group().Poll(a.done)
	c.until("an answer", func() bool { return a.times > 0 })
	if a.err == nil {
		t.Error("a poll is confirmed without a majority")
	}
}
