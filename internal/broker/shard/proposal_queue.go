package shard

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
)

// proposalQueue forwards this node's commands to the leader of a replicated group, which may be
// this node. Each command has a sequence number that is logged with it (dedup.Senders). The
// queue keeps a command until this node has applied it, which also yields its result; for a
// remote shard, until the leader has sent the result. After any failure,
// commands are resent in order and applied once, so callers see a leader change only
// as a pause. A client's command that waits too long is withdrawn (proposal_expiry.go).
type proposalQueue struct {
	m *Member
	// used is set by the first command, so that a node without peers never takes mu.
	used atomic.Bool

	mu sync.Mutex
	// pending holds the commands that are not known to be applied, in order. l.next is the next
	// sequence number to assign.
	pending []*sequencedCommand
	next    uint64
	room    []*sequencedCommand // the array of l.pending
	// leader is the group's leader, 0 if unknown. l.requested is set while the leader is being
	// asked which sequence number it expects, and l.open is set once it has answered. l.sent
	// counts the pending commands sent to the leader, and l.sentBytes is their size.
	// l.attachment numbers the requests to open the queue, so that stale replies are ignored.
	leader     record.NodeID
	attachment uint64
	requested  bool
	open       bool
	sent       int
	sentBytes  int
	// inFlight counts the commands that were proposed on this node and have no outcome yet.
	// l.failed is set if one of them was not applied; the commands after it are then skipped
	// too.
	inFlight int
	failed   bool

	// lastOpen is the latest monotonic time at which the queue was seen to be open.
	lastOpen time.Duration
	// replyDueBy is the monotonic time until which the latest request to open the queue is not repeated.
	replyDueBy time.Duration
	// openTerm is the term in which the queue was last opened.
	openTerm record.Term

	armed   bool
	waiters []proposalQueueWaiter
}

// proposalQueueWaiter is a caller waiting until all commands up to a number are decided.
type proposalQueueWaiter struct {
	seq   uint64
	since time.Duration
	done  func()
}

// submit sends a command. A client's command fails at once while the group is unavailable.
func (l *proposalQueue) submit(command sequencedCommand) {
	p := spareCommands.Get().(*sequencedCommand)
	*p = command
	if !p.own && l.m.Unavailable() {
		p.complete(l.m.UnavailableError(false))
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	p.m, p.from, p.incarnation, p.seq = l.m, l.m.node.ID, l.m.node.incarnation.Load(), l.next
	p.since = l.m.node.Clock.Mono()
	l.next++
	l.used.Store(true)
	l.push(p)
	l.flush()
	if !l.open && !l.requested {
		l.requestOpen()
	}
	l.arm()
}

// push adds a pending command; mu is held. Removing commands moves l.pending toward the end of its
// array, so it moves back to the start there, instead of to a new array.
func (l *proposalQueue) push(p *sequencedCommand) {
	if n := len(l.pending); n == cap(l.pending) {
		if size := max(2*n, leastPendingRoom); len(l.room) < size || len(l.room) > 4*size {
			l.room = make([]*sequencedCommand, size)
		}
		l.pending = append(l.room[:0], l.pending...)
		clear(l.room[n:])
	}
	l.pending = append(l.pending, p)
}

// hasPending reports whether some command is not known to be applied.
func (l *proposalQueue) hasPending() bool {
	if !l.used.Load() {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.pending) > 0
}

// flush sends pending commands as far as the window allows; mu is held.
func (l *proposalQueue) flush() {
	for l.open && l.sent < len(l.pending) && (l.sent == 0 || l.sent < proposalQueueMaxCommands && l.sentBytes < proposalQueueMaxBytes) {
		p := l.pending[l.sent]
		p.sent = true
		l.sent++
		l.sentBytes += p.Size()
		if l.leader == l.m.node.ID {
			l.inFlight++
			p.proposals++
			l.m.Group().Propose(p)
		} else if !l.m.node.sendEncoded(l.leader, l.m.id, l.commandMessage(p)) {
			l.open = false // reopened by l.check or by a new connection
		}
	}
}

// resendFrom resumes sending from a sequence number; mu is held.
func (l *proposalQueue) resendFrom(seq uint64) {
	l.requested = false
	first := l.next - uint64(len(l.pending))
	if seq != 0 && seq < first && l.m.recoveredSince(l.openTerm) {
		l.renumber(seq)
		l.open = false
		l.requestOpen() // the leader must learn which results are wanted
		return
	}
	if seq == 0 || seq < first || seq > l.next {
		l.open = false // the leader has applied less than this node, or is about to stop
		return
	}
	l.open, l.sent, l.sentBytes = true, int(seq-first), 0
	l.lastOpen, l.openTerm = l.m.node.Clock.Mono(), l.m.Term()
	for _, p := range l.pending[:l.sent] {
		l.sentBytes += p.Size()
	}
	l.flush()
}

// leaderChanged switches to a new leader. It is called on the group's loop, after all local
// proposals have been decided.
func (l *proposalQueue) leaderChanged(leader record.NodeID, leads bool) {
	var callbacks []func()
	l.mu.Lock()
	l.leader, l.open, l.requested, l.failed = leader, false, false, false
	l.attachment++
	if leads {
		callbacks = l.withdrawOverdue(l.m.nextSenderSeq())
		l.resendFrom(l.m.nextSenderSeq())
	} else {
		l.requestOpen()
	}
	l.mu.Unlock()
	for _, answer := range callbacks {
		answer()
	}
}

// requestOpen asks the leader which number is next; mu is held. For a remote shard it also asks for
// the results of all pending commands.
func (l *proposalQueue) requestOpen() {
	// Before the upgrade, the leader may be of a release that would log commands which it cannot apply.
	if l.leader == 0 || l.leader == l.m.node.ID || l.m.node.Host.AwaitsUpgrade() {
		return
	}
	l.attachment++
	l.replyDueBy = 0
	x := &peerMessage{typ: msgProposalQueueOpen, incarnation: l.m.node.incarnation.Load(), attachment: l.attachment}
	if l.m.Remote() {
		x.number = l.next - uint64(len(l.pending))
	}
	l.requested = l.m.node.send(l.leader, l.m.id, x)
}

// resume opens a queue whose commands have waited for the upgrade.
func (l *proposalQueue) resume() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.open && !l.requested {
		l.requestOpen()
	}
}

// handleNext handles the leader's reply to requestOpen. It is called on the group's loop.
func (l *proposalQueue) handleNext(from record.NodeID, x *peerMessage) {
	var callbacks []func()
	l.mu.Lock()
	switch current := from == l.leader && x.attachment == l.attachment; {
	case x.number == nextAfterStall:
		if current {
			l.open = false
			l.requestOpen()
		}
	case current:
		callbacks = l.withdrawOverdue(x.number)
		l.resendFrom(x.number)
	case from == l.leader:
		// The round trip is longer than proposalQueueCheckInterval. Each repetition would make the next reply stale too.
		l.replyDueBy = l.m.node.Clock.Mono() + leaderTimeout
	}
	l.mu.Unlock()
	for _, answer := range callbacks {
		answer()
	}
}

// connectionChanged notes a new connection to a node, or that there is none.
func (l *proposalQueue) connectionChanged(node record.NodeID, up bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if node != l.leader {
		return
	}
	l.open, l.requested = false, false
	if up {
		l.requestOpen()
	}
}

// proposalDone handles the outcome of a command proposed on this node. It is called on the group's
// loop.
func (l *proposalQueue) proposalDone(p *sequencedCommand, err error) {
	if errors.Is(err, replica.ErrStopped) {
		return // l.check fails all commands; flush may be holding mu here
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	// A withdrawn command has no local proposal left to do this.
	if p.local == nil && p.pub != nil {
		p.pub.releaseInFlight()
	}
	l.inFlight--
	l.failed = l.failed || err != nil || p.skipped
	p.proposals--
	p.recycle()
	if l.inFlight > 0 || !l.failed || l.leader != l.m.node.ID {
		return
	}
	l.failed, l.open = false, false
	l.arm()
}

// popApplied removes and returns a command that was applied here. It is called on the group's
// loop.
func (l *proposalQueue) popApplied(seq uint64) *sequencedCommand {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.pending) == 0 || l.pending[0].seq != seq {
		return nil
	}
	p := l.pending[0]
	l.pending[0] = nil
	l.pending = l.pending[1:]
	if l.sent > 0 {
		l.sent--
		l.sentBytes -= p.Size()
	}
	return p
}

// advance sends more commands and wakes catchUp's waiters, after entries were applied.
func (l *proposalQueue) advance() {
	l.mu.Lock()
	l.flush()
	first := l.next - uint64(len(l.pending))
	var ready []proposalQueueWaiter
	for len(l.waiters) > 0 && l.waiters[0].seq < first {
		ready = append(ready, l.waiters[0])
		l.waiters = l.waiters[1:]
	}
	l.mu.Unlock()
	for _, w := range ready {
		w.done()
	}
}

// waitsBelow reports whether a pending command has a lower sequence number than the given one.
func (l *proposalQueue) waitsBelow(seq uint64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.pending) > 0 && l.pending[0].seq < seq
}

// catchUp calls done when all earlier commands are decided. If none is pending, it
// returns false without calling done.
func (l *proposalQueue) catchUp(done func()) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.pending) == 0 {
		return false
	}
	l.waiters = append(l.waiters, proposalQueueWaiter{l.next - 1, l.m.node.Clock.Mono(), done})
	return true
}

// restored fails, with ErrUnknown, the pending commands that a restored snapshot already
// includes, since their results are lost. It is called on the group's loop.
func (l *proposalQueue) restored(next uint64) {
	var lost []*sequencedCommand
	l.mu.Lock()
	for len(l.pending) > 0 && l.pending[0].seq < next {
		lost, l.pending = append(lost, l.pending[0]), l.pending[1:]
	}
	l.open = false
	l.mu.Unlock()
	for _, p := range lost {
		p.complete(replica.ErrUnknown)
	}
	l.advance()
}

func (p *sequencedCommand) complete(err error) {
	if local := p.local; local != nil {
		p.local = nil
		local.Done(err)
	}
}

// arm schedules a check while commands are pending; mu is held.
func (l *proposalQueue) arm() {
	if !l.armed && len(l.pending) > 0 {
		l.armed = true
		l.m.node.Clock.AfterFunc(proposalQueueCheckInterval, func() {
			if l.m.loop.Closed() {
				l.close(replica.ErrStopped)
				return
			}
			l.m.Post(l.check)
		})
	}
}

// check tries to reopen a closed queue and times out callers that have waited too long. It runs
// on the group's loop.
func (l *proposalQueue) check() {
	var callbacks []func()
	l.mu.Lock()
	l.armed = false
	switch {
	case l.open:
	case l.leader == l.m.node.ID && l.m.Leads():
		if l.inFlight == 0 {
			callbacks = l.withdrawOverdue(l.m.nextSenderSeq())
			l.resendFrom(l.m.nextSenderSeq())
		}
	case l.requested && l.m.node.Clock.Mono() < l.replyDueBy:
	case l.leader != 0:
		l.requestOpen()
	}
	callbacks = append(callbacks, l.expire()...)
	l.arm()
	l.mu.Unlock()
	for _, answer := range callbacks {
		answer()
	}
}

// close fails all pending commands and wakes all waiters when the node stops.
func (l *proposalQueue) close(err error) {
	l.mu.Lock()
	items, waiters := l.pending, l.waiters
	l.pending, l.room, l.waiters, l.open = nil, nil, nil, false
	l.mu.Unlock()
	for _, p := range items {
		if p.sent {
			err = replica.ErrUnknown
		}
		p.complete(err)
	}
	for _, w := range waiters {
		w.done()
	}
}

// A proposal queue's window: at most this many commands and bytes are in flight, or one larger
// command.
const (
	proposalQueueMaxCommands = 1024
	proposalQueueMaxBytes    = 4 << 20
	// proposalQueueCheckInterval is how often a queue with pending commands is checked;
	// proposalQueueTimeout is its callers' timeout while the leader can be reached.
	proposalQueueCheckInterval = 250 * time.Millisecond
	proposalQueueTimeout       = 30 * time.Second
	// leastPendingRoom is the length of the smallest array for pending commands.
	leastPendingRoom = 32
)
