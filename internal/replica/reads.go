package replica

import (
	"encoding/binary"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/polylog-mq/polylog/internal/record"
)

// reads holds the pending ReadIndex calls, oldest first. Calls within one loop step
// share one quorum request.
type reads struct {
	waiting []read
	asked   uint64 // id of the latest request; starts at wall time to be unique across restarts
	fresh   bool   // the latest request is not sent yet
	urgent  bool   // it is for more than polls
	// polls are the other members' polls that a leader holds (polls.go).
	polls []*raftpb.Message
}

type read struct {
	question uint64
	index    record.Index // must be applied first; lastEntry until known
	age      int          // in ticks
	poll     bool
	done     func(error)
}

// ReadIndex calls done(nil) once this member has applied everything that was
// committed when ReadIndex was called, having asked a majority (ReadOnlySafe).
// Any member may ask; done may also get ErrNotLeader (nobody leads), ErrBusy,
// ErrUnknown (no answer: ask again) or ErrStopped.
func (g *Group) ReadIndex(done func(error)) {
	if !g.loop.call(g, func() { g.addRead(done, false) }) {
		done(ErrStopped)
	}
}

// PostAfterCommitted is like Post, but on a leader fn first waits until every entry that the leader
// knows to be committed has been applied, or until that has failed. Two followers can commit an entry
// and acknowledge it to their clients while the leader's own write is still in flight, and the leader
// applies only what it has written.
func (g *Group) PostAfterCommitted(fn func()) {
	g.loop.call(g, func() {
		if !g.isReady || g.stopped || g.commit <= g.Applied() || len(g.reads.waiting) >= maxReads {
			fn()
			return
		}
		g.reads.waiting = append(g.reads.waiting, read{question: g.reads.asked, index: g.commit, done: func(error) { g.Post(fn) }})
	})
}

func (g *Group) addRead(done func(error), poll bool) {
	switch {
	case g.stopped:
		done(g.stopError())
	case g.lead == 0 || g.installing() || g.commitUnknown():
		done(NotLeaderError{})
	case len(g.reads.waiting) >= maxReads:
		done(ErrBusy)
	default:
		g.reads.ask(poll)
		g.reads.waiting = append(g.reads.waiting, read{question: g.reads.asked, index: lastEntry, poll: poll, done: done})
	}
}

// ask schedules a read request for this step.
func (r *reads) ask(poll bool) {
	if !r.fresh {
		r.asked++
		r.fresh, r.urgent = true, false
	}
	r.urgent = r.urgent || !poll
}

// commitUnknown reports whether this member is the only voter and has yet to commit an entry of
// its term. In that state Raft would answer a read at once, with a commit index that a crash
// may have set back.
func (g *Group) commitUnknown() bool {
	voters := g.conf.GetVoters()
	return !g.isReady && len(voters) == 1 && voters[0] == uint64(g.self) && len(g.conf.GetVotersOutgoing()) == 0
}

// askReads sends this step's read request to Raft.
func (g *Group) askReads() {
	if !g.reads.fresh {
		return
	}
	g.reads.fresh = false
	if g.node == nil {
		g.readAlone()
		return
	}
	context := binary.LittleEndian.AppendUint64(nil, g.reads.asked)
	if !g.reads.urgent {
		context = append(context, pollMark)
	}
	g.node.ReadIndex(context)
}

// states handles Raft's read index results. A result is valid for every read that began before
// its request was sent.
func (r *reads) states(states []raft.ReadState) {
	for _, s := range states {
		if len(s.RequestCtx) != 8 && !isPoll(s.RequestCtx) {
			continue
		}
		question := binary.LittleEndian.Uint64(s.RequestCtx)
		for i := range r.waiting {
			if w := &r.waiting[i]; w.question <= question && question <= r.asked {
				w.index = min(w.index, record.Index(s.Index))
			}
		}
	}
}

// answer completes the reads whose index has been applied.
func (r *reads) answer(applied record.Index) {
	if len(r.waiting) > 0 {
		r.drop(nil, func(w *read) bool { return w.index <= applied })
	}
}

// tickReads resends the pending reads, whose request or response may have been lost, and
// eventually times them out.
func (g *Group) tickReads() {
	g.answerPolls()
	if len(g.reads.waiting) == 0 {
		return
	}
	g.reads.drop(ErrUnknown, func(w *read) bool {
		w.age++
		if w.age%readRepeatTicks == 0 && w.index == lastEntry && g.node != nil && g.lead != 0 && !g.installing() && !g.commitUnknown() {
			g.reads.ask(w.poll)
		}
		return w.age > readTicks
	})
}

// end fails all pending reads with err.
func (r *reads) end(err error) {
	r.fresh, r.polls = false, nil
	r.drop(err, func(*read) bool { return true })
}

// drop removes the selected reads and completes them with err.
func (r *reads) drop(err error, which func(*read) bool) {
	var called []read
	kept := r.waiting[:0]
	for i := range r.waiting {
		if which(&r.waiting[i]) {
			called = append(called, r.waiting[i])
		} else {
			kept = append(kept, r.waiting[i])
		}
	}
	clear(r.waiting[len(kept):])
	r.waiting = kept
	for _, c := range called {
		c.done(err)
	}
}
