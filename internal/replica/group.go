package replica

import (
	"cmp"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/record"
)

// Group is this node's member of one Raft group. Its methods may be called
// from any goroutine and never block; functions given to them are called on
// the group's loop.
type Group struct {
	id        record.ShardID
	host      *Host
	loop      *loop
	sm        StateMachine
	splicer   Splicer  // sm, if it implements Splicer
	recovered Position // position when the group was opened

	// Safe for use by any goroutine.
	bytes   atomic.Int64 // total size of unanswered proposals
	applied atomic.Uint64
	status  atomicptr.Pointer[Status]
	peers   atomicptr.Pointer[[]Peer]
	dropped atomic.Bool
	copied  atomic.Int64 // see Copied
	// latestTime is the log time of the last applied entry, or of the leader's latest reading.
	latestTime atomic.Int64
	stepHold   atomicptr.Pointer[stepHold] // nil if there is none

	// Only the group's loop uses the remaining fields.
	self    MemberID
	node    *raft.RawNode // nil while this member leads alone
	log     *raftLog
	dirty   bool
	stopped bool
	// whenIdle continues Host.Drop once the group has no write or checkpoint in flight.
	whenIdle func()

	// The latest state reported by Raft.
	state raft.StateType
	lead  record.NodeID
	term  record.Term
	conf  *raftpb.ConfState
	// campaign is set if this member was the group's only member when the group was opened, and
	// has not been leader since.
	campaign   bool
	startIndex record.Index // commit index when opened; a sole member applies up to it first

	// Values from the last applied entry.
	appliedTerm record.Term
	last        header
	// rewoundUntil is the monotonic time until which the last applied rewind is recent.
	rewoundUntil time.Duration

	// Writes in flight, and the latest write.
	saved     hard // term and vote given to the store
	commit    record.Index
	unsaved   bool // g.commit has not been passed to the store yet
	writing   int
	durable   record.Index // the last durable entry
	lastWrite *write
	lastSlot  int

	leading
	handing *handOver
	// takeoverTerm is the term in which this member campaigns at its leader's request, or 0.
	takeoverTerm uint64
	// commitDelay is the value of CommitDelay, in ticks.
	commitDelay atomic.Int64
	pause       pause
	// restTicks is the number of ticks before this member may campaign again (see abdicate).
	restTicks int
	peerTicks int // ticks until Status.Peers is refreshed
	// appliedEarlier holds the applied index at the last two multiples of lagTicks, the older first.
	appliedEarlier [2]record.Index
	sole           sole
	pooled         pooledEntries
	reads          reads
	members        memberChange
	replicated     replicated
	cut            groupCut
	full           fullness
	offers         []offer
	openBases      int // BaseReaders that are not closed
	incoming
	comparisons
	samples samples
}

// hard is the part of the hard state that must be durable.
type hard struct {
	term record.Term
	vote uint64 // a MemberID
}

func newGroup(h *Host, id record.ShardID, sm StateMachine) (*Group, error) {
	g := &Group{id: id, host: h, loop: h.Loop(id).loop, sm: sm}
	g.splicer, _ = sm.(Splicer)
	g.leading.init(g)
	g.reads.asked = uint64(h.clock.Now().UnixNano())
	if err := g.start(); err != nil {
		return nil, err
	}
	g.campaign, g.recovered = g.alone(), Position{Revision: g.self.Revision(), Term: g.saved.term, Index: g.durable}
	return g, nil
}

// start initializes the group from the durable checkpoint and the log after it, at open and
// after a snapshot.
func (g *Group) start() error {
	log, applied, meta, err := openLog(g.id, g.host.store)
	if err != nil {
		return err
	}
	log.applied, g.pooled = &g.applied, pooledEntries{}
	_, appliedTerm, _, _ := g.host.store.Applied(g.id)
	g.log, g.conf, g.last, g.appliedTerm = log, meta.conf, meta.header, appliedTerm
	g.self, g.durable = cmp.Or(meta.self, MemberOf(g.host.node, 0)), log.log.LastIndex()
	if g.host.alone {
		g.conf = &raftpb.ConfState{Voters: []uint64{uint64(g.self)}}
		g.log.conf = g.conf
	}
	g.history, g.historyStored = meta.history, meta.history != nil
	if !g.historyStored {
		g.history = history{{index: applied, term: appliedTerm}}
	}
	g.host.noteStored(g.last.logTime())
	g.resetReplicated(0) // before the restored state lets the store compact
	if applied > 0 {
		err := g.sm.Restore(func(yield func(key, value []byte) error) error {
			return g.host.store.LoadPages(g.id, yield)
		})
		if err != nil {
			return fmt.Errorf("restoring the state at index %d: %w", applied, err)
		}
	}
	g.applied.Store(uint64(applied))
	g.latestTime.Store(int64(g.last.logTime()))
	g.restoreMark(meta.mark)
	g.cut.durable, g.cut.compacted = applied, log.log.FirstIndex()-1
	g.saved = hard{record.Term(log.hard.GetTerm()), log.hard.GetVote()}
	g.commit, g.startIndex, g.unsaved = record.Index(log.hard.GetCommit()), record.Index(log.hard.GetCommit()), false
	g.state, g.lead, g.term = raft.StateFollower, 0, g.saved.term
	g.publish()
	return g.guard(func() (err error) {
		g.node, err = raft.NewRawNode(g.raftConfig(uint64(applied)))
		return err
	})
}

func (g *Group) raftConfig(applied uint64) *raft.Config {
	return &raft.Config{
		ID:                        uint64(g.self),
		ElectionTick:              electionTicks,
		HeartbeatTick:             heartbeatTicks,
		Storage:                   g.log,
		Applied:                   applied,
		AsyncStorageWrites:        true,
		MaxSizePerMsg:             maxMessageBytes,
		MaxCommittedSizePerReady:  maxApplyBytes,
		MaxUncommittedEntriesSize: g.host.tune.uncommittedBytes,
		MaxInflightMsgs:           maxInflightMessages,
		MaxInflightBytes:          maxInflightBytes,
		CheckQuorum:               true,
		PreVote:                   true,
		ReadOnlyOption:            raft.ReadOnlySafe,
		Logger:                    raftLogger{g.host.logger.With("group", uint32(g.id))},
		DisableProposalForwarding: true,
		StepDownOnRemoval:         true,
	}
}

// guard runs f and turns Raft's panics into errors. Such a panic means that this member must
// stop, not that the process is broken.
func (g *Group) guard(f func() error) (err error) {
	defer func() {
		switch p := recover().(type) {
		case nil:
		case *raftPanic:
			err = p
		case *storageError:
			err = p
		default:
			panic(p)
		}
	}()
	return f()
}

// advance proposes queued proposals, processes Raft's Ready and applies committed entries. It
// runs once per step in which the group was touched.
func (g *Group) advance() {
	if g.stopped || g.installing() {
		g.goOnDropping()
		return
	}
	err := g.guard(func() error {
		if err := g.goOnAlone(); err != nil {
			return err
		}
		g.askReads()
		for range maxRounds {
			g.propose()
			if g.node == nil || !g.node.HasReady() {
				g.settle()
				return nil
			}
			if err := g.ready(g.node.Ready()); err != nil {
				return err
			}
		}
		g.loop.touchLater(g)
		return nil
	})
	if err != nil {
		g.host.fail(fmt.Errorf("group %d: %w", g.id, err))
		g.loop.stop()
	}
}

// settle does the work that must wait until Raft has no Ready pending.
func (g *Group) settle() {
	g.pooled.release(g.Applied())
	if g.campaign && g.state == raft.StateFollower && g.alone() && g.Applied() >= g.startIndex {
		if err := g.node.Campaign(); err == nil {
			g.loop.touchLater(g)
		}
	}
	g.goOnHandingOver()
	if g.pause.done != nil {
		g.confirmLogEnd()
	}
	g.armDeadline()
	g.tryInstall()
	g.loop.startTicks()
}

// alone reports whether this member is the whole group.
func (g *Group) alone() bool {
	return len(g.conf.GetVoters()) == 1 && g.conf.GetVoters()[0] == uint64(g.self) &&
		len(g.conf.GetLearners())+len(g.conf.GetVotersOutgoing())+len(g.conf.GetLearnersNext()) == 0
}

// needsTicks reports whether this member's Raft needs clock ticks.
func (g *Group) needsTicks() bool {
	return !g.stopped && !(g.alone() && (g.campaign || g.isLeader))
}

// tick advances Raft's logical clock and the group's timeouts.
func (g *Group) tick() {
	if g.installing() {
		return
	}
	g.blocked = false
	err := g.guard(func() error {
		g.tickPeers() // before Tick, which periodically resets RecentActive
		if g.restTicks == 0 {
			g.node.Tick()
		}
		g.restTicks = max(g.restTicks-1, 0)
		g.tickHandOver()
		g.tickFlying()
		g.tickCommitDelay()
		g.leaveJoint()
		g.sealChange()
		g.tickReads()
		g.tickOffers()
		g.tickFetch()
		g.tickStarved()
		g.tickConflicts()
		return nil
	})
	if err != nil {
		g.host.fail(fmt.Errorf("group %d: %w", g.id, err))
	}
}

// receive handles a message from another member.
func (g *Group) receive(from record.NodeID, m Message) {
	if g.stopped || g.installing() {
		return
	}
	switch {
	case m.Raft != nil && (MemberID(m.Raft.GetTo()) != g.self || MemberID(m.Raft.GetFrom()).Node() != from):
		// The message is for an earlier replica on this node, or its sender id is wrong.
	case m.Raft != nil && g.node != nil && !g.screen(from, &m):
		// The sender has committed other entries (diverge.go).
	case len(m.Raft.GetEntries()) > 0 && m.Raft.GetType() == raftpb.MsgApp && !g.hasRoomFor(m.Raft):
		// The disk is full: this member lags while the others continue. The leader resends the
		// entries.
		g.starve(record.Index(m.Raft.GetCommit()))
	case m.Raft != nil && m.Raft.GetType() == raftpb.MsgSnap:
		g.offered(from, m.Raft)
	case m.Raft != nil && g.node == nil:
		// Messages from a former member are dropped (alone.go).
	case m.Raft.GetType() == raftpb.MsgReadIndex && g.commitUnknown():
		// The commit index is not known yet, so drop the request. The learner will ask again.
	case m.Raft.GetType() == raftpb.MsgReadIndex && g.holdPoll(m.Raft):
	case m.Raft.GetType() == raftpb.MsgHeartbeat && record.Term(m.Raft.GetTerm()) >= g.term &&
		record.Index(m.Raft.GetCommit()) > g.log.log.LastIndex():
		// A heartbeat's commit index never exceeds this member's acknowledged index, so the log
		// has lost entries.
		g.host.fail(fmt.Errorf("group %d: %w", g.id, ErrRolledBack))
		g.loop.stop()
	case m.Raft.GetType() == raftpb.MsgHeartbeat:
		g.raiseReplicated(record.LogTime(m.Raft.GetIndex()))
		g.stepRaft(m.Raft)
	case m.Raft.GetType() == raftpb.MsgPreVoteResp && m.Raft.GetReject():
		g.learnCommit(m.Raft)
		g.stepRaft(m.Raft)
	case m.Raft.GetType() == raftpb.MsgApp:
		g.countFetched(m.Raft)
		g.received(&m)
		g.stepRaft(m.Raft)
	case m.Raft != nil:
		g.stepRaft(m.Raft)
	case m.Snapshot != nil && g.comparisonWith(from).conflict == 0:
		g.receiveSnapshot(from, m.Snapshot)
	}
}

// countFetched adds the entries of an append that are committed already to Host.Fetched.
func (g *Group) countFetched(m *raftpb.Message) {
	for _, e := range m.GetEntries() {
		if e.GetIndex() > m.GetCommit() {
			return
		}
		g.host.fetched.Add(uint64(len(e.GetData())))
	}
}

// stepRaft passes a message to Raft. Errors that only mean that Raft ignored it are dropped.
func (g *Group) stepRaft(m *raftpb.Message) {
	if raft.IsLocalMsg(m.GetType()) && m.GetType() != raftpb.MsgUnreachable {
		return
	}
	err := g.guard(func() error {
		err := g.node.Step(m)
		if m.GetType() == raftpb.MsgTimeoutNow {
			g.noteOffer()
		}
		if errors.Is(err, raft.ErrStepPeerNotFound) || errors.Is(err, raft.ErrProposalDropped) {
			err = nil
		}
		return err
	})
	if err != nil {
		g.host.fail(fmt.Errorf("group %d: %w", g.id, err))
		g.loop.stop()
	}
}

// stop ends the group: nothing is acknowledged any more.
func (g *Group) stop() {
	if g.stopped {
		return
	}
	g.stopped = true
	g.endLeadership(g.stopError())
	g.reads.end(g.stopError())
	if g.timer != nil {
		g.timer.Stop()
	}
	g.abandonFetch()
	g.lead, g.state = 0, raft.StateFollower
	g.publish()
}

// ID returns the group's id.
func (g *Group) ID() record.ShardID { return g.id }

// Post runs fn on the group's loop, after everything posted before. It is
// dropped once the host has closed.
func (g *Group) Post(fn func()) { g.loop.call(g, fn) }
