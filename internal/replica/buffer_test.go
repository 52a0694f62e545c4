package replica

import (
	"log/slog"
	"slices"
	"testing"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/polylog-mq/polylog/internal/record"
)

func TestSizeClasses(t *testing.T) {
	for n := 1; n <= MaxBuffer; n += 1 + n/50 {
		class, size := sizeClass(n)
		if again, _ := sizeClass(size); size < n || size > max(n+n/4, 8) || again != class || class+4 >= len(buffers) {
			t.Fatalf("%d bytes have the class %d of %d bytes, which has the class %d", n, class, size, again)
		}
	}
}

// seenBuffers collects the buffers of the messages in a cluster's network.
func seenBuffers(c *cluster) map[*Buffer]bool {
	seen := map[*Buffer]bool{}
	c.drop = func(_, _ record.NodeID, m Message) bool {
		if m.Buffer != nil {
			seen[m.Buffer] = true
		}
		return false
	}
	return seen
}

func TestReplicatedEntriesAreRecycled(t *testing.T) {
	for _, retains := range []bool{false, true} {
		c := newCluster(t, 72, 3)
		l, seen := c.leader(), seenBuffers(c)
		l.machine().retains = retains
		for i := range uint64(10) {
			c.must(l.propose(i+1, 1, 50_000))
		}
		c.converge()
		for b := range seen {
			if held := b.refs.Load() > 0; held != retains {
				t.Errorf("the state machine retains entries: %t, but a buffer has %d references", retains, b.refs.Load())
			}
		}
		if len(seen) == 0 {
			t.Error("no entry was pooled")
		}
	}
}

// The cluster's network fails the test if an entry changes while it is being sent.
func TestASlowNetworkKeepsEntriesAlive(t *testing.T) {
	c := newCluster(t, 73, 3)
	l := c.leader()
	c.delay = func() time.Duration { return time.Duration(c.rng.IntN(40)) * time.Millisecond }
	for i := range uint64(30) {
		c.must(l.propose(3*i+1, 3, 40_000))
	}
	c.converge()
}

// Raft limits the bytes in flight to a follower, but sees only the placeholders of pooled entries.
func TestALaggingFollowerLimitsPooling(t *testing.T) {
	c := newCluster(t, 74, 3)
	l, seen := c.leader(), 0
	c.must(l.propose(1, 1, 100))
	c.converge()
	slow := c.others(l)[0]
	slow.slow = true
	c.drop = func(_, to record.NodeID, m Message) bool {
		if to == slow.id && m.Buffer != nil {
			seen++
		}
		return false
	}
	for i := range uint64(3 * maxPooledLag) {
		c.must(l.propose(i+2, 1, 50_000))
	}
	if seen == 0 || seen > maxPooledLag {
		t.Errorf("%d pooled entries are in flight", seen)
	}
}

// Raft documents a Ready as read-only, yet fillPlaceholders changes its entries. That works only while the write to
// the log, the appends and Raft's own unstable log all point to those very entries.
func TestRaftSharesTheEntriesOfAReady(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	const leader, current, late = 1, 2, 3
	log := raft.NewMemoryStorage()
	must(log.ApplySnapshot(&raftpb.Snapshot{Metadata: &raftpb.SnapshotMetadata{
		Index: new(uint64(1)), Term: new(uint64(1)), ConfState: &raftpb.ConfState{Voters: []uint64{leader, current, late}},
	}}))
	node, err := raft.NewRawNode(&raft.Config{
		ID: leader, ElectionTick: electionTicks, HeartbeatTick: heartbeatTicks, Storage: log, AsyncStorageWrites: true,
		MaxSizePerMsg: maxMessageBytes, MaxInflightMsgs: maxInflightMessages, Logger: raftLogger{slog.New(slog.DiscardHandler)},
	})
	must(err)
	answer := func(kind raftpb.MessageType, from uint64) { // index 2 is the new leader's empty entry
		must(node.Step(&raftpb.Message{Type: &kind, From: &from, To: new(uint64(leader)), Term: new(uint64(1)), Index: new(uint64(2))}))
	}
	must(node.Campaign())
	answer(raftpb.MsgVoteResp, current)
	answer(raftpb.MsgVoteResp, late)
	answer(raftpb.MsgAppResp, current)
	node.Ready()

	must(node.Propose(placeholder))
	pooled := pooledEntries{proposed: []*Buffer{NewBuffer(100)}}
	rd := node.Ready()
	must(pooled.fillPlaceholders(rd.Entries))
	answer(raftpb.MsgAppResp, late)
	shared := map[uint64]bool{}
	for _, m := range slices.Concat(rd.Messages, node.Ready().Messages) {
		for _, e := range m.GetEntries() {
			shared[m.GetTo()] = pooled.find(e) != nil && len(e.GetData()) == 100
		}
	}
	for to, name := range map[uint64]string{
		raft.LocalAppendThread: "the write to the log",
		current:                "an append of the same Ready",
		late:                   "a later append",
	} {
		if !shared[to] {
			t.Errorf("%s lacks the filled entry: this version of Raft cannot be used with placeholders", name)
		}
	}
}
