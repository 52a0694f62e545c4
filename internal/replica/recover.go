package replica

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store"
)

// A group that has lost its majority can commit nothing, not even a change of its members. To recover
// it (ADR 56), one member is passed appends that no leader has sent, with a commit index that covers
// them. Raft then logs and applies them as it would for a follower, so they survive a restart and
// reach later members like any other entries.

// RecoveredTerms is by how much a recovery or a restore raises a group's term.
const RecoveredTerms = restoredTerms

// noLeader is the sender of those appends. It belongs to no node, so the replies go nowhere.
const noLeader = uint64(1) << 32

// soleVoter is the context of the change that makes one member the whole group.
var soleVoter = []byte("sole voter")

// appliedPoll is how often a recovery looks whether its entries are applied.
const appliedPoll = time.Millisecond

// Copy describes how much of a group's log a member has.
type Copy struct {
	// Term and Index are those of the last entry, committed or not. Index is 0 for an empty member.
	Term  record.Term
	Index record.Index
	// Time is the log time of the last applied entry.
	Time record.LogTime
}

// Compare orders copies as Raft's elections do: the greater one has every committed entry of the other.
func (c Copy) Compare(o Copy) int {
	return cmp.Or(cmp.Compare(c.Term, o.Term), cmp.Compare(c.Index, o.Index))
}

// Copy passes done this member's copy, on the group's loop. Errors: ErrStopped, ErrBusy.
func (g *Group) Copy(done func(Copy, error)) {
	g.withCopy(func(err error) { done(Copy{}, err) }, func(c Copy) { done(c, nil) })
}

// withCopy calls fn on the group's loop, or failed if the group cannot take entries now.
func (g *Group) withCopy(failed func(error), fn func(Copy)) {
	posted := g.loop.call(g, func() {
		switch {
		case g.stopped:
			failed(ErrStopped)
		case g.installing():
			failed(ErrBusy)
		default:
			last := g.log.end()
			if term, err := g.log.Term(uint64(last)); err != nil {
				failed(err)
			} else {
				fn(Copy{record.Term(term), last, g.last.logTime()})
			}
		}
	})
	if !posted {
		failed(ErrStopped)
	}
}

// Recover makes this member the group's only one. It commits the member's whole log, and after it
// one entry of the given term with a body for the state machine. All other members must be lost or
// cut off permanently, and the term must be above all of theirs. Recover does nothing if it has been
// carried out with that term before.
//
// done runs on the group's loop once the entries are applied; the member then elects itself. Errors:
// ErrStopped, ErrBusy, ErrNoRoom, ErrTooLarge, and ErrRefused if the member has seen a higher term.
func (g *Group) Recover(term record.Term, body []byte, done func(error)) {
	change, err := proto.Marshal(&raftpb.ConfChangeV2{Context: soleVoter, Changes: []*raftpb.ConfChangeSingle{
		{Type: raftpb.ConfChangeAddNode.Enum(), NodeId: new(uint64(g.Self()))},
	}})
	if err = cmp.Or(err, Fits(len(body))); err != nil {
		done(err)
		return
	}
	g.withCopy(done, func(c Copy) {
		switch {
		case c.Term > term, c.Term == term && g.commit >= c.Index && g.alone():
			done(nil)
		case g.term > term || g.node == nil:
			done(ErrRefused)
		default:
			g.force(c, []store.Entry{
				{Index: c.Index + 1, Term: term, Kind: uint8(raftpb.EntryNormal), Data: append(g.last.appendTo(nil), body...)},
				{Index: c.Index + 2, Term: term, Kind: uint8(raftpb.EntryConfChangeV2), Data: change},
			}, done)
		}
	})
}

// force appends and commits entries after the given end of the log, and calls done when they are applied.
func (g *Group) force(end Copy, entries []store.Entry, done func(error)) {
	if !g.host.store.TakesEntries() {
		done(ErrNoRoom)
		return
	}
	last := entries[len(entries)-1]
	m := &raftpb.Message{
		Type: raftpb.MsgApp.Enum(), From: new(noLeader), To: new(uint64(g.self)), Term: new(uint64(max(last.Term, g.term))),
		Index: new(uint64(end.Index)), LogTerm: new(uint64(end.Term)), Commit: new(uint64(last.Index)),
	}
	for _, e := range entries {
		m.Entries = append(m.Entries, &raftpb.Entry{
			Index: new(uint64(e.Index)),
			Term:  new(uint64(e.Term)),
			Type:  raftpb.EntryType(e.Kind).Enum(),
			Data:  e.Data,
		})
	}
	g.abandonFetch()
	g.stepRaft(m)
	g.stepRaft(&raftpb.Message{Type: raftpb.MsgForgetLeader.Enum()})
	g.awaitForced(last.Index, done)
}

// awaitForced calls done when an index is applied. If Raft has ignored the append, because an entry
// had arrived that the log did not show yet, the error is ErrBusy.
func (g *Group) awaitForced(index record.Index, done func(error)) {
	g.host.clock.AfterFunc(appliedPoll, func() {
		g.withCopy(done, func(Copy) {
			switch {
			case g.Applied() >= index:
				done(nil)
			case g.node == nil || g.node.BasicStatus().GetCommit() < uint64(index):
				done(ErrBusy)
			default:
				g.awaitForced(index, done)
			}
		})
	})
}

// applyChange applies a change of members to Raft, and returns the new members.
func (g *Group) applyChange(change raftpb.ConfChangeI) *raftpb.ConfState {
	c := change.AsV2()
	if !bytes.Equal(c.GetContext(), soleVoter) {
		return g.node.ApplyConfChange(change)
	}
	g.forgetLostEntries()
	// Raft changes only one voter at a time, unless it goes through a joint configuration.
	keeper, conf := c.GetChanges()[0].GetNodeId(), g.conf
	if g.joint() {
		conf = g.node.ApplyConfChange(&raftpb.ConfChangeV2{})
	}
	others := slices.Concat(conf.GetVoters(), conf.GetLearners())
	conf = g.node.ApplyConfChange(&raftpb.ConfChangeV2{Changes: c.GetChanges()})
	for _, id := range others {
		if id != keeper {
			conf = g.node.ApplyConfChange(&raftpb.ConfChangeV2{
				Changes: []*raftpb.ConfChangeSingle{{Type: raftpb.ConfChangeRemoveNode.Enum(), NodeId: new(id)}},
			})
		}
	}
	return conf
}

// Refiller writes a group from a backup into a new member that knows no other, while its host runs. It
// has the methods of Restorer, which block until the group's loop has done the work. Group.Recover
// follows. After a restart, the caller continues at the member's Copy.
type Refiller struct{ Group *Group }

// Begin is Restorer.Begin. The member must be empty.
func (r Refiller) Begin(base *store.Import, i record.Index, t record.Term, at BaseTime) error {
	g, done := r.Group, make(chan error, 1)
	answer := func(err error) { done <- err }
	conf, err := cutMeta{header: at.header, self: g.Self(), conf: &raftpb.ConfState{}}.append(nil)
	if err != nil {
		return err
	}
	g.withCopy(answer, func(c Copy) {
		if c.Index > 0 {
			answer(ErrRefused)
			return
		}
		g.host.work.add(func() { // the member gets no message meanwhile, because no other knows its id
			if err := base.Commit(store.GroupCut{Group: g.id, Applied: i, Term: t, Conf: conf, CompactTo: i}); err != nil {
				answer(err)
				return
			}
			g.restartAt(i, answer)
		})
	})
	return <-done
}

// restartAt starts the group anew from the checkpoint that the store now has.
func (g *Group) restartAt(i record.Index, done func(error)) {
	posted := g.loop.call(g, func() {
		if g.stopped {
			done(ErrStopped)
			return
		}
		g.cut = groupCut{durable: i, compacted: i}
		err := g.start()
		if err != nil {
			g.host.fail(fmt.Errorf("starting group %d from a backup: %w", g.id, err))
			g.loop.stop()
		}
		done(err)
	})
	if !posted {
		done(ErrStopped)
	}
}

// Append is Restorer.Append. It skips the entries that the member has.
func (r Refiller) Append(entries []store.Entry) error {
	for len(entries) > 0 {
		done := make(chan error, 1)
		answer := func(err error) { done <- err }
		r.Group.withCopy(answer, func(c Copy) {
			var part []store.Entry
			for size := 0; len(entries) > 0 && size < maxMessageBytes; entries = entries[1:] {
				if e := entries[0]; e.Index > c.Index {
					part, size = append(part, withoutMembers(e)), size+len(e.Data)+entryOverhead
				}
			}
			switch {
			case len(part) == 0:
				answer(nil)
			case part[0].Index != c.Index+1:
				answer(fmt.Errorf("restoring group %d: found entry %d where %d is next", r.Group.id, part[0].Index, c.Index+1))
			default:
				r.Group.force(c, part, answer)
			}
		})
		if err := <-done; err != nil {
			return err
		}
	}
	return nil
}
