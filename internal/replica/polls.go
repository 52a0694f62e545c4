package replica

import (
	"go.etcd.io/raft/v3/raftpb"
)

// Raft confirms each read with a heartbeat to every member, learners included. If each of 100 nodes
// polled twice a second, that would be 20,000 heartbeats a second. So the leader of a large group
// holds the polls until its next tick, and answers them all from one read of its own.

// pollMark follows the request's id in the context of a poll. To Raft the context is opaque.
const pollMark = 'p'

// Poll is ReadIndex for a periodic caller that can wait 100 ms longer. It costs the leader of a
// group with many members much less.
func (g *Group) Poll(done func(error)) {
	if !g.loop.call(g, func() { g.addRead(done, true) }) {
		done(ErrStopped)
	}
}

// isPoll reports whether the context of a read is that of a poll.
func isPoll(context []byte) bool { return len(context) == 9 && context[8] == pollMark }

// holdPoll keeps another member's poll for the next tick, and reports whether m is one to keep.
func (g *Group) holdPoll(m *raftpb.Message) bool {
	large := len(g.conf.GetVoters())+len(g.conf.GetLearners()) > smallGroup
	if !large || !g.isReady || len(m.GetEntries()) != 1 || !isPoll(m.GetEntries()[0].GetData()) {
		return false
	}
	if len(g.reads.polls) < maxReads { // the sender of a lost poll asks again
		g.reads.polls = append(g.reads.polls, m)
	}
	return true
}

// answerPolls begins one read for the polls that have arrived. When it is done, this member has
// applied everything that was committed before any of them was sent.
func (g *Group) answerPolls() {
	polls := g.reads.polls
	if len(polls) == 0 {
		return
	}
	g.reads.polls = nil
	g.addRead(func(err error) {
		if err != nil || !g.isReady {
			return
		}
		for _, m := range polls {
			g.sendRaft(&raftpb.Message{
				Type: raftpb.MsgReadIndexResp.Enum(), From: new(uint64(g.self)), To: new(m.GetFrom()), Term: new(uint64(g.term)),
				Index: new(uint64(g.Applied())), Entries: m.GetEntries(),
			})
		}
	}, false)
}
