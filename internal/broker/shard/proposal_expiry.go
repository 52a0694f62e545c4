package shard

import (
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/replica"
)

// expire returns callbacks that answer the callers that have waited too long. mu is held.
func (l *proposalQueue) expire() (callbacks []func()) {
	now, timeout := l.m.node.Clock.Mono(), proposalQueueTimeout
	if l.m.node.Closed() {
		timeout = proposalQueueCheckInterval
	}
	if l.open {
		l.lastOpen = now
	}
	unavailable := l.m.Unavailable()
	unreachable := func(since time.Duration) bool { return unavailable || now-max(since, l.lastOpen) > leaderTimeout }
	for i, p := range l.pending {
		switch {
		case p.local == nil:
		case !p.own && unreachable(p.since):
			callbacks = append(callbacks, l.withdraw(i, l.m.UnavailableError(p.sent)))
		case now-p.since < timeout:
		case !p.sent:
			callbacks = append(callbacks, l.withdraw(i, replica.ErrBusy))
		case !p.own:
			callbacks = append(callbacks, l.withdraw(i, replica.ErrUnknown))
		default: // the broker's own command is harmless when late, and stays
			local := p.local
			p.local = nil
			callbacks = append(callbacks, func() { local.Done(replica.ErrUnknown) })
		}
	}
	for ; len(l.waiters) > 0 && (now-l.waiters[0].since >= timeout || unreachable(l.waiters[0].since)); l.waiters = l.waiters[1:] {
		callbacks = append(callbacks, l.waiters[0].done)
	}
	return callbacks
}

// withdrawOverdue withdraws the clients' commands that must no longer be sent to the leader,
// because they are Overdue or Abandoned. It considers only commands at or above the
// given sequence number. It returns callbacks that answer the commands' callers. mu is held.
func (l *proposalQueue) withdrawOverdue(from uint64) (callbacks []func()) {
	now := l.m.node.Clock.Mono()
	for i, p := range l.pending {
		if now-p.since < AbandonDelay {
			break // the remaining commands are younger
		}
		if p.seq >= from && p.local != nil && !p.own && (l.m.Overdue(p.since) || l.m.Abandoned(p.client, p.since)) {
			callbacks = append(callbacks, l.withdraw(i, UnavailableError(p.sent)))
		}
	}
	return callbacks
}

// withdraw replaces pending command i with a placeholder of the same number, so that it is
// never sent again, and returns a callback that answers its caller with err. A copy that a
// leader has accepted may still be applied. It is called on the group's loop; mu is held.
func (l *proposalQueue) withdraw(i int, err error) func() {
	p := l.pending[i]
	placeholder := &sequencedCommand{m: p.m, from: p.from, incarnation: p.incarnation, seq: p.seq, refusal: refusedLate, since: p.since}
	l.pending[i] = placeholder
	if i < l.sent {
		l.sentBytes += placeholder.Size() - p.Size()
	}
	if p.pub != nil && p.sent {
		// Copy the proposal: this node's Raft group may still hold p while the caller reuses
		// the proposal's memory. The copy has no gates, because answering the caller releases
		// their in-flight counts.
		own := *p.pub
		own.targets, own.countedBy, own.refusedBy = slices.Clone(own.targets), nil, nil
		p.pub = &own
	}
	local := p.local
	p.local = nil
	return func() { local.Done(err) }
}
