package replica

import (
	"errors"
	"fmt"
	"math"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store"
)

// ready processes one raft.Ready: it reports leader changes, writes entries, sends messages and
// applies committed entries.
//
// Messages to other members are sent at once, in parallel with the write. Acknowledgements and
// votes are attached to the write, and are sent when it is durable.
func (g *Group) ready(rd raft.Ready) error {
	if err := g.pooled.fillPlaceholders(rd.Entries); err != nil {
		return err
	}
	g.observe(&rd)
	var appended, applied []*raftpb.Message // a Ready has at most one message for each
	for _, m := range rd.Messages {
		switch m.GetTo() {
		case raft.LocalAppendThread:
			var err error
			if appended, err = g.storeAppend(m); err != nil {
				return err
			}
		case raft.LocalApplyThread:
			for _, e := range m.GetEntries() {
				if err := g.apply(e); err != nil {
					return err
				}
			}
			applied = m.GetResponses()
		default:
			g.sendRaft(m)
		}
	}
	g.respond(appended)
	g.respond(applied)
	g.reads.states(rd.ReadStates)
	g.reads.answer(g.Applied())
	return nil
}

// observe notices changes of leadership and term.
func (g *Group) observe(rd *raft.Ready) {
	state, lead, term := g.state, g.lead, g.term
	if rd.SoftState != nil {
		state, lead = rd.SoftState.RaftState, MemberID(rd.SoftState.Lead).Node()
	}
	if !raft.IsEmptyHardState(rd.HardState) {
		term = record.Term(rd.HardState.GetTerm())
	}
	if state == g.state && lead == g.lead && term == g.term {
		return
	}
	g.state, g.lead, g.term = state, lead, term
	g.endLeadership(g.handing.successorOf(NotLeaderError{lead}))
	g.reads.end(ErrUnknown)
	g.isLeader = state == raft.StateLeader
	g.campaign = g.campaign && !g.isLeader
	g.publish()
	if !g.isLeader {
		g.sm.LeaderChanged(false, lead, term)
	}
	g.loop.startTicks()
}

// takeOver makes a new leader ready, once it has applied all entries of earlier terms.
func (g *Group) takeOver() {
	g.isReady = true
	g.time = leaderTime{since: g.host.clock.Mono(), hold: FullHold}
	g.startTime()
	g.ticked, g.tickedAt = 0, 0
	g.publish()
	g.sm.LeaderChanged(true, g.lead, g.term)
}

// storeAppend queues the entries and hard state that Raft wants persisted. It returns the
// responses that need not wait for any write.
//
// A change of only the commit index is deferred to the next write. After a restart the member
// relearns it from the other members or, if it is alone, by becoming leader.
func (g *Group) storeAppend(m *raftpb.Message) (now []*raftpb.Message, err error) {
	if m.GetSnapshot() != nil {
		return nil, &raftPanic{"a snapshot was accepted that this member does not hold"}
	}
	var vital bool
	if m.Term != nil {
		h := hard{record.Term(m.GetTerm()), m.GetVote()}
		vital = h != g.saved
		g.saved, g.commit, g.unsaved = h, record.Index(m.GetCommit()), true
	}
	ents := m.GetEntries()
	if !vital && len(ents) == 0 {
		if g.writing == 0 {
			return m.GetResponses(), nil
		}
		s := &g.lastWrite.slots[g.lastSlot]
		s.responses = append(s.responses, m.GetResponses()...)
		return nil, nil
	}
	var h *store.HardState
	if g.unsaved {
		h = &store.HardState{Term: g.saved.term, Vote: g.saved.vote, Commit: g.commit}
		g.unsaved = false
	}
	if len(ents) > 0 {
		g.log.keep(ents)
		g.cut.grew(ents, min(markStep, g.host.tune.keepBytes))
	}
	g.loop.add(g, h, ents, m.GetResponses())
	return nil, nil
}

// respond delivers append and apply responses to the local Raft or to other members.
func (g *Group) respond(ms []*raftpb.Message) {
	for _, m := range ms {
		if m.GetTo() != uint64(g.self) {
			g.sendRaft(m)
			continue
		}
		g.stepSelf(m)
	}
}

func (g *Group) stepSelf(m *raftpb.Message) {
	if g.stopped {
		return
	}
	// ErrStepPeerNotFound is expected when a leader has been removed from the group before its
	// last writes complete.
	if err := g.guard(func() error { return g.node.Step(m) }); err != nil && !errors.Is(err, raft.ErrStepPeerNotFound) {
		g.host.fail(fmt.Errorf("group %d: %w", g.id, err))
		g.loop.stop()
	}
}

// sendRaft sends a message of Raft's to another member.
func (g *Group) sendRaft(m *raftpb.Message) {
	switch m.GetType() {
	case raftpb.MsgSnap:
		g.offer(m)
	case raftpb.MsgHeartbeat:
		m.Index = new(uint64(g.replicated.until))
	case raftpb.MsgPreVoteResp: // see learnCommit
		m.Commit, m.LogTerm = new(uint64(g.Applied())), new(uint64(g.appliedTerm))
	case raftpb.MsgReadIndexResp:
		if isDivergedCheck(m) {
			g.confirmDiverged(MemberID(m.GetTo()).Node())
		}
	default:
	}
	g.host.send(MemberID(m.GetTo()).Node(), Message{Group: g.id, Raft: m, History: g.historyFor(m), Buffer: g.pooled.share(m)})
}

// apply applies one committed entry.
func (g *Group) apply(e *raftpb.Entry) error {
	var err error
	switch {
	case e.GetType() != raftpb.EntryNormal:
		err = g.applyMembers(e)
	case len(e.GetData()) > 0:
		err = g.applyProposals(record.Index(e.GetIndex()), record.Term(e.GetTerm()), e.GetData())
	case g.isReady && record.Term(e.GetTerm()) == g.term:
		g.members.settled()
	}
	if err != nil {
		return fmt.Errorf("applying entry %d: %w", e.GetIndex(), err)
	}
	g.appliedTerm = record.Term(e.GetTerm())
	g.history.note(mark{index: record.Index(e.GetIndex()), term: g.appliedTerm})
	g.applied.Store(e.GetIndex())
	g.log.forget(e.GetIndex())
	g.noteApplied(e)
	g.blocked = false
	if g.isLeader && !g.isReady && g.appliedTerm == g.term {
		g.takeOver()
	}
	return nil
}

// applyProposals applies an entry that a leader's state machine encoded. In a term that this
// member leads, such entries are exactly the entries in flight, in order.
func (g *Group) applyProposals(i record.Index, t record.Term, data []byte) error {
	h, body, err := parseEntry(data)
	if err != nil {
		return err
	}
	g.history.note(mark{i, t, h.stamp})
	rewound := g.applyHeader(h)
	g.samples.note(i, g.last.stamp)
	var b *batch
	if g.isReady && t == g.term {
		b = g.landed()
	}
	entry := Entry{
		Index: i, Term: t, Now: g.last.logTime(), Offset: h.offset, Rewound: rewound,
		Hold: h.hold || h.stepped, ShortTTLs: h.stepped && !h.hold, Data: body, Base: len(data) - len(body),
	}
	began := g.host.clock.Mono()
	if b == nil || b.answered {
		g.sm.Apply(entry, nil)
	} else {
		g.sm.Apply(entry, b.proposals)
	}
	g.host.cuts.replay.Add(int64(g.host.clock.Mono() - began))
	if b != nil {
		g.reuse(b)
		g.finish(b, nil)
	}
	return nil
}

// applyMembers applies a change of the group's members.
func (g *Group) applyMembers(e *raftpb.Entry) error {
	if g.host.alone {
		return nil
	}
	var change raftpb.ConfChangeI
	if e.GetType() == raftpb.EntryConfChange {
		c := &raftpb.ConfChange{}
		if err := proto.Unmarshal(e.GetData(), c); err != nil {
			return fmt.Errorf("decoding a change of members: %w", err)
		}
		change = c
	} else {
		c := &raftpb.ConfChangeV2{}
		if err := proto.Unmarshal(e.GetData(), c); err != nil {
			return fmt.Errorf("decoding a change of members: %w", err)
		}
		change = c
	}
	g.conf = g.applyChange(change)
	g.resetReplicated(g.last.stamp)
	g.checkSuccessor()
	g.publish()
	g.membersChanged()
	g.changed(change.AsV2().GetContext())
	g.loop.startTicks()
	return nil
}

// lastEntry is the largest index there can be.
const lastEntry record.Index = math.MaxUint64
