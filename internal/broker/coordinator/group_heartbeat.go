package coordinator

import (
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/state/group"
)

// GroupHeartbeat answers the heartbeat of a member of a consumer or share group. A join without
// a member id gets a new one. The caller must not use h until done is called, and done must not
// block. Errors are in the reply: those of state/group, ErrNotLeader, ErrUnknownFate, ErrBusy,
// ErrClosed.
func (co *Coordinator) GroupHeartbeat(h *group.Heartbeat, done func(group.HeartbeatReply)) {
	co.GroupHeartbeatAs(h, func(string) bool { return true }, done)
}

// GroupHeartbeatAs is GroupHeartbeat for a member whose pattern matches only the topics
// for which visible returns true. That function is kept, and called from any goroutine.
func (co *Coordinator) GroupHeartbeatAs(h *group.Heartbeat, visible func(topic string) bool, done func(group.HeartbeatReply)) {
	b := &heartbeat{h: h, visible: visible, done: done}
	var err error
	if h.Member == "" && h.Epoch == group.JoinEpoch {
		h.Member, err = co.newMemberID(h.ClientID)
	}
	slices.Sort(h.Topics)
	h.Topics = slices.Compact(h.Topics)
	if err == nil {
		err = group.Check(h)
	}
	if err != nil {
		b.fail(err)
		return
	}
	co.onLeader(h.Group, b.begin, b.fail)
}

// CheckMemberEpoch answers with the result of group.State.CheckEpoch, ErrNotLeader or
// ErrClosed.
func (co *Coordinator) CheckMemberEpoch(id, member string, epoch int32, done func(error)) {
	co.onLeader(id, func(g *groups) { done(g.state.CheckEpoch(id, member, epoch)) }, done)
}

// heartbeat is a heartbeat being processed on the shard's loop.
type heartbeat struct {
	g       *groups
	h       *group.Heartbeat
	visible func(topic string) bool
	done    func(group.HeartbeatReply)
	// owned lists the partitions that the member may be reading. The member must not be asked
	// to revoke a partition that was assigned during this heartbeat: it never received that
	// partition, so it would never report the revocation.
	owned group.Partitions
}

func (b *heartbeat) fail(err error) { b.done(group.HeartbeatReply{Err: err}) }

func (b *heartbeat) begin(g *groups) {
	b.g, b.owned = g, b.h.Owned
	if b.owned == nil {
		b.owned = g.state.Held(b.h.Group, b.h.Member)
	}
	if b.h.Epoch == group.JoinEpoch {
		for _, name := range g.state.ClassicTopics(b.h.Group) {
			b.h.Known = append(b.h.Known, g.all.topic(name))
		}
	}
	b.apply(b.applied)
}

// apply passes the heartbeat to the group's state, through the log if the heartbeat changes the
// state. It calls next() unless the heartbeat is refused.
func (b *heartbeat) apply(next func(group.HeartbeatReply)) {
	g := b.g
	answered := func(r group.HeartbeatReply) {
		if r.Err != nil {
			b.done(r)
			return
		}
		g.sessions.touch(memberKey{b.h.Group, b.h.Member})
		next(r)
	}
	if r, ok := g.state.Peek(b.h); ok {
		answered(r)
		return
	}
	g.s.ProposeWith(shard.KindGroup, b.h.AppendTo(nil), nil, func(result any, err error) {
		if err != nil {
			b.fail(err)
			return
		}
		onLeader(g.s, func() { answered(result.(group.Reply).Heartbeat) }, b.fail)
	})
}

// applied answers at once if the group's target assignment is up to date. Otherwise the
// heartbeat is applied again after the assignor has run, so that the member need not wait for
// its next heartbeat.
func (b *heartbeat) applied(r group.HeartbeatReply) {
	g, h := b.g, b.h
	p := g.plannerOf(h.Group)
	if p == nil || h.Epoch < group.JoinEpoch {
		b.answer(r)
		return
	}
	if known, _ := g.state.Session(h.Group, h.Member); known.Pattern != "" {
		p.setVisibility(known.Pattern, b.visible)
	}
	if !p.due() {
		b.answer(r)
		return
	}
	b.h = &group.Heartbeat{Type: h.Type, Group: h.Group, Member: h.Member, Epoch: h.Epoch, Owned: b.owned, Resend: r.Assigned}
	if h.Epoch == group.JoinEpoch {
		b.h.Epoch, b.h.Owned = r.Epoch, group.Partitions{}
	}
	p.await(func(err error) {
		if err != nil {
			b.fail(err)
			return
		}
		b.apply(b.answer)
	})
}

func (b *heartbeat) answer(r group.HeartbeatReply) {
	_, interval := b.g.all.timing(b.h.Group, b.h.Type)
	if r.Waiting {
		interval = min(interval, waitingInterval)
	}
	r.Interval = int32(interval.Milliseconds())
	b.done(r)
}

// timing returns the session timeout and the heartbeat interval of a consumer or share group.
func (co *Coordinator) timing(id string, t group.Type) (session, interval time.Duration) {
	timeout, every := "consumer.session.timeout.ms", "consumer.heartbeat.interval.ms"
	if t == group.Share {
		timeout, every = "share.session.timeout.ms", "share.heartbeat.interval.ms"
	}
	config := co.definitions.GroupConfig(id)
	session = time.Duration(config.Int(timeout)) * time.Millisecond
	return session, min(time.Duration(config.Int(every))*time.Millisecond, session/2)
}
