package replica

import (
	"errors"
	"fmt"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store"
)

// The leader of a single-member group needs no Raft: an entry is committed once it is durable
// locally. Raft costs 57 allocations per entry, so it is suspended once it has elected this
// member and is idle. Entries then go from the proposal queue directly to the store and on to
// the state machine.
//
// This is safe because any other leader would need this member's vote, and this member drops
// all Raft messages while Raft is suspended. Such messages can only come from former members,
// and Raft tolerates message loss.
//
// A membership change resumes Raft once all entries are durable and applied. Raft starts from
// the store as after a crash, but is given the previous term, so its election makes this member
// leader of the current term again. No other member can have led in that term, because this
// member's durable vote for itself was a majority, and its log has only grown (ADR 19).

var errNotElected = errors.New("the only member was not elected")

// The type sole is the state of a group while it bypasses Raft. It is valid while Group.node is
// nil.
type sole struct {
	last    record.Index // last entry passed to the store
	durable record.Index
}

// mayLeadAlone reports whether Raft can be suspended: this is the only member, it
// leads, and its whole log is durable and applied.
func (g *Group) mayLeadAlone() bool {
	return g.node != nil && g.isReady && g.alone() && len(g.inFlight) == 0 && g.held == nil && g.writing == 0 &&
		!g.members.busy() && len(g.reads.waiting) == 0 && !g.node.HasReady() && g.log.log.LastIndex() == g.Applied()
}

// leadAlone suspends Raft.
func (g *Group) leadAlone() {
	g.node = nil
	g.sole = sole{last: g.Applied(), durable: g.Applied()}
}

// appendAlone gives the entry of a batch to the store.
func (g *Group) appendAlone(b *batch, data []byte) {
	g.sole.last++
	b.index, b.data, b.body = g.sole.last, data, data
	g.loop.addAlone(g, store.Entry{Index: b.index, Term: g.term, Kind: uint8(raftpb.EntryNormal), Data: data, Splices: b.splices})
}

// joined attaches an entry assembled by the store to its batch. If the batch is no
// longer in flight, it releases the chunk.
func (g *Group) joined(e *store.Entry) {
	for _, b := range g.inFlight {
		if b.index == e.Index {
			b.data, b.chunk = e.Data, e.Chunk
			return
		}
	}
	if e.Chunk != nil {
		e.Chunk.Release()
	}
}

// goOnAlone applies newly durable entries, and resumes Raft for a pending membership
// change once none is in flight.
func (g *Group) goOnAlone() error {
	if g.node != nil {
		return nil
	}
	for len(g.inFlight) > 0 && g.inFlight[0].index <= g.sole.durable {
		b := g.inFlight[0]
		i := b.index
		if err := g.applyProposals(i, g.term, b.data); err != nil {
			return fmt.Errorf("applying entry %d: %w", i, err)
		}
		g.appliedTerm = g.term
		g.applied.Store(uint64(i))
	}
	asked := g.members.asked
	if asked == nil || len(g.inFlight) > 0 {
		return nil
	}
	if err := g.callRaft(); err != nil {
		return err
	}
	g.members.asked = nil
	asked()
	return nil
}

// callRaft resumes Raft as leader of the same term. All entries must be durable and
// applied.
func (g *Group) callRaft() error {
	applied := g.Applied()
	if fault.On(fault.ForgetLast) {
		applied--
	}
	g.log = &raftLog{group: g.id, storage: g.host.store, log: g.host.store.log(g.id), conf: g.conf, applied: &g.applied}
	g.log.hard = hardState(store.HardState{Term: g.term - 1, Commit: applied})
	g.commit, g.unsaved = applied, true
	var err error
	if g.node, err = raft.NewRawNode(g.raftConfig(uint64(applied))); err != nil {
		return fmt.Errorf("starting Raft: %w", err)
	}
	if err := g.node.Campaign(); err != nil {
		return fmt.Errorf("electing the leader anew: %w", err)
	}
	// Raft's writes can be skipped: this term and vote are already durable.
	for g.node.BasicStatus().RaftState != raft.StateLeader {
		if !g.node.HasReady() {
			return errNotElected
		}
		for _, m := range g.node.Ready().Messages {
			for _, r := range m.GetResponses() {
				if err := g.node.Step(r); err != nil {
					return fmt.Errorf("electing the leader anew: %w", err)
				}
			}
		}
	}
	return nil
}

// readAlone answers ReadIndex calls at once: every acknowledged entry is already
// applied.
func (g *Group) readAlone() {
	for i := range g.reads.waiting {
		g.reads.waiting[i].index = g.Applied()
	}
	g.reads.answer(g.Applied())
}
