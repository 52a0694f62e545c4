package replica

import (
	"bytes"
	"errors"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
)

// Raft assumes that no member forgets what it has acknowledged. After a majority was restored
// from older copies, two members can have committed different entries at one index, and Raft
// does not notice (ADR 40). This file detects such a divergence, in two steps.
//
// First, a member that finds its committed entries contradicted by another member neither
// follows that member nor votes for it. To Raft this is message loss, so it is always safe.
//
// Second, the member asks the other member for a read index. Only a leader that a majority
// follows can answer. An answer therefore proves that the asking member differs from a
// majority, and the asking member stops. Members that agree with a majority never stop,
// whichever member contradicts them.

// ErrDiverged is passed to Options.Fatal when a member has committed other entries than the
// majority of its group. Its data folder must not be used in this cluster again.
var ErrDiverged = errors.New("this node's data differs from that of the majority")

// divergedContext is the context of the read index request that askIfDiverged sends. It cannot
// be confused with the context of an ordinary read, which has 8 bytes.
var divergedContext = []byte("diverged?")

// comparison is what a member knows of how another member's log relates to its own.
type comparison struct {
	node record.NodeID
	// member is the node's Raft id, known once a conflict is proven.
	member MemberID
	// c.heard is the tick at which the node's latest message arrived. c.told is the tick at
	// which this member last sent its history to the node.
	heard, told int
	// conflict is the number of remaining ticks during which this member neither follows the
	// node nor votes for it. c.proven is set if both members have committed the entries that
	// differ.
	conflict int
	proven   bool
	// diverged is set once this member, as leader, has confirmed to the node that it has diverged.
	diverged bool
}

// comparisons is a group's state for detecting divergence.
type comparisons struct {
	history history
	// historyStored is set if the checkpoint had a history. That proves, before the metadata
	// log is replayed, that the feature level allows histories.
	historyStored bool
	ticks         int
	compared      []comparison
}

// comparisonWith returns the comparison with a node. The pointer is valid until the next call.
func (c *comparisons) comparisonWith(node record.NodeID) *comparison {
	for i := range c.compared {
		if c.compared[i].node == node {
			return &c.compared[i]
		}
	}
	c.compared = append(c.compared, comparison{node: node, heard: c.ticks - silentTicks, told: c.ticks})
	return &c.compared[len(c.compared)-1]
}

// screen compares a Raft message with this member's committed entries, and reports whether it
// may be passed to Raft.
func (g *Group) screen(from record.NodeID, message *Message) bool {
	if fault.On(fault.IgnoreDivergence) {
		return true
	}
	m, c := message.Raft, g.comparisonWith(from)
	c.heard = g.ticks
	if found, proven := g.findConflict(message); found {
		g.noteConflict(c, MemberID(m.GetFrom()), proven)
	}
	switch m.GetType() {
	case raftpb.MsgAppResp:
		if !m.GetReject() {
			return g.screenAck(c, m)
		}
	case raftpb.MsgReadIndexResp:
		if c.proven && isDivergedCheck(m) {
			g.host.fail(fmt.Errorf("%w: node %d leads shard %d with other committed entries", ErrDiverged, from, g.id))
			g.loop.stop()
		}
		return c.conflict == 0
	case raftpb.MsgApp, raftpb.MsgHeartbeat, raftpb.MsgSnap, raftpb.MsgPreVote, raftpb.MsgVote, raftpb.MsgTimeoutNow:
		return c.conflict == 0
	default:
	}
	return true
}

// screenAck drops an acknowledgement of entries that this leader does not have: the follower
// has committed them under another leader of the same term number. The leader then steps down,
// so that either the follower wins the election with its longer log, or a new leader's entries
// conflict with that log and expose the divergence.
func (g *Group) screenAck(c *comparison, m *raftpb.Message) bool {
	if g.isLeader && record.Term(m.GetTerm()) == g.term && record.Index(m.GetIndex()) > g.log.end() {
		g.stepDown(m.GetFrom())
		return false
	}
	if c.diverged && c.conflict == 0 { // its data folder was replaced by a consistent one
		c.diverged = false
		g.publish()
	}
	return true
}

// findConflict reports whether a message contradicts an entry that this member has committed.
// The second result is true if the sender has committed its version too.
func (g *Group) findConflict(message *Message) (found, proven bool) {
	if message.History != nil {
		differs, err := g.contradictedBy(message.History)
		if err != nil {
			g.host.logger.Warn("a member's history is ignored", "group", uint32(g.id), "error", err)
		}
		if differs {
			return true, true
		}
	}
	switch m := message.Raft; m.GetType() {
	case raftpb.MsgSnap:
		last := m.GetSnapshot().GetMetadata()
		found = g.contradicts(mark{index: record.Index(last.GetIndex()), term: record.Term(last.GetTerm())})
		return found, found
	case raftpb.MsgApp:
		at := g.firstContradiction(m)
		proven = at > 0 && at <= m.GetCommit()
		// A conflict with uncommitted entries of an earlier term is normal: a deposed leader
		// may have entries that were overwritten since.
		return proven || at > 0 && record.Term(m.GetTerm()) >= g.term, proven
	default:
		return false, false
	}
}

// firstContradiction returns the first index at which an append contradicts a committed
// entry, 0 if it does not.
func (g *Group) firstContradiction(m *raftpb.Message) uint64 {
	if g.contradicts(mark{index: record.Index(m.GetIndex()), term: record.Term(m.GetLogTerm())}) {
		return m.GetIndex()
	}
	for _, e := range m.GetEntries() {
		theirs := mark{index: record.Index(e.GetIndex()), term: record.Term(e.GetTerm())}
		if theirs.index > g.commit {
			break
		}
		if e.GetType() == raftpb.EntryNormal {
			h, _, _ := parseEntry(e.GetData()) // zero for Raft's own entries
			theirs.time = h.stamp
		}
		if g.contradicts(theirs) {
			return e.GetIndex()
		}
	}
	return 0
}

// contradicts reports whether this member has committed a different entry at the given entry's
// index. It does not read the disk: terms and stamps never decrease, so no applied entry can
// have a higher term or a later time than the last applied entry.
func (g *Group) contradicts(theirs mark) bool {
	switch applied := g.Applied(); {
	case theirs.index > g.commit:
		return false
	case theirs.index <= applied && (theirs.term > g.appliedTerm || theirs.time > g.last.stamp):
		return true
	case theirs.index == applied:
		return theirs.term != g.appliedTerm
	}
	term, err := g.log.Term(uint64(theirs.index))
	return err == nil && record.Term(term) != theirs.term
}

// noteConflict begins or prolongs a conflict with another member.
func (g *Group) noteConflict(c *comparison, with MemberID, proven bool) {
	c.conflict = conflictTicks
	if !proven || c.proven {
		return
	}
	c.proven, c.member = true, with
	g.publish()
	g.askIfDiverged(with)
}

// askIfDiverged asks a member with other committed entries whether a majority follows it.
func (g *Group) askIfDiverged(other MemberID) {
	g.host.send(other.Node(), Message{Group: g.id, Raft: &raftpb.Message{
		Type: raftpb.MsgReadIndex.Enum(), From: new(uint64(g.self)), To: new(uint64(other)),
		Entries: []*raftpb.Entry{{Data: divergedContext}},
	}})
}

// isDivergedCheck reports whether a read index request or response is that of askIfDiverged.
func isDivergedCheck(m *raftpb.Message) bool {
	return len(m.GetEntries()) == 1 && bytes.Equal(m.GetEntries()[0].GetData(), divergedContext)
}

// tickConflicts repeats askIfDiverged, and ends the conflicts that no message has renewed.
func (g *Group) tickConflicts() {
	g.ticks++
	for i := range g.compared {
		c := &g.compared[i]
		c.conflict = max(c.conflict-1, 0)
		switch {
		case !c.proven:
		case c.conflict == 0:
			c.proven = false
			g.publish()
		case g.ticks%askDivergedTicks == 0:
			g.askIfDiverged(c.member)
		}
	}
}

// historyFor returns the Message.History of an outgoing message, nil if the message needs none.
// The history is sent with vote requests and snapshot offers, with the first messages to a
// member that has been silent, and otherwise periodically.
func (g *Group) historyFor(m *raftpb.Message) []byte {
	switch m.GetType() {
	case raftpb.MsgPreVote, raftpb.MsgVote, raftpb.MsgSnap:
	case raftpb.MsgApp, raftpb.MsgHeartbeat:
		c := g.comparisonWith(MemberID(m.GetTo()).Node())
		if g.ticks-c.heard < silentTicks && g.ticks-c.told < historyTicks {
			return nil
		}
		c.told = g.ticks
	default:
		return nil
	}
	if !g.sharesHistory() {
		return nil
	}
	return g.encodeHistory()
}

// confirmDiverged notes that this leader is about to answer a member's askIfDiverged.
func (g *Group) confirmDiverged(node record.NodeID) {
	if c := g.comparisonWith(node); !c.diverged {
		c.diverged = true
		g.publish()
	}
}

// conflicts returns Status.Differs and Status.Diverged.
func (c *comparisons) conflicts() (differs, diverged []record.NodeID) {
	for _, with := range c.compared {
		if with.proven {
			differs = append(differs, with.node)
		}
		if with.diverged {
			diverged = append(diverged, with.node)
		}
	}
	return differs, diverged
}
