package shard

import (
	"errors"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
)

// lane forwards this node's commands to the leader of a replicated group, which may be
// this node. Each command has a sequence number that is logged with it (dedup.Lanes).
// The lane keeps a command until this node has applied it, which also yields its
// result. After any failure, commands are resent in order and applied once, so callers
// see a leader change only as a pause.
type lane struct {
	m *Member

	mu sync.Mutex
	// items are the commands not known to be applied, in order; next is the next sequence
	// number to assign.
	items []*carried
	next  uint64
	// leader is the group's leader, 0 if unknown. open is set once the leader has named
	// the number it expects; given counts the items sent to it, and bytes is their size.
	// attachment numbers the requests to the leader, so that stale replies are ignored.
	leader     record.NodeID
	attachment uint64
	asked      bool
	open       bool
	given      int
	bytes      int
	// flying counts the undecided commands proposed on this node. stumbled is set if one
	// of them was not applied; those after it are then skipped too.
	flying   int
	stumbled bool

	armed   bool
	waiting []catching
}

// catching is a caller waiting until all commands up to a number are decided.
type catching struct {
	number uint64
	since  time.Duration
	done   func()
}

// carry sends a command.
func (l *lane) carry(p *carried) {
	l.mu.Lock()
	defer l.mu.Unlock()
	p.m, p.from, p.life, p.number = l.m, l.m.node.ID, l.m.node.life.Load(), l.next
	p.since = l.m.node.Clock.Mono()
	l.next++
	l.items = append(l.items, p)
	if l.give(); !l.open && !l.asked {
		l.ask()
	}
	l.arm()
}

// give sends pending commands as far as the window allows; mu is held.
func (l *lane) give() {
	for l.open && l.given < len(l.items) && (l.given == 0 || l.given < laneItems && l.bytes < laneBytes) {
		p := l.items[l.given]
		p.sent = true
		l.given++
		l.bytes += p.Size()
		if l.leader == l.m.node.ID {
			l.flying++
			l.m.group.Propose(p)
		} else if !l.m.node.say(l.leader, l.m.id, l.item(p)) {
			l.open = false // check or a new connection reopens it
		}
	}
}

// restart resumes sending from a sequence number; mu is held.
func (l *lane) restart(number uint64) {
	l.asked = false
	first := l.next - uint64(len(l.items))
	if number == 0 || number < first || number > l.next {
		l.open = false // the leader has applied less than this node, or is about to stop
		return
	}
	l.open, l.given, l.bytes = true, int(number-first), 0
	for _, p := range l.items[:l.given] {
		l.bytes += p.Size()
	}
	l.give()
}

// follow switches to a new leader. It is called on the group's loop, after all local
// proposals have been decided.
func (l *lane) follow(leader record.NodeID, leads bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.leader, l.open, l.asked, l.stumbled = leader, false, false, false
	l.attachment++
	if leads {
		l.restart(l.m.expected())
		return
	}
	l.ask()
}

// ask asks the leader which number is next; mu is held.
func (l *lane) ask() {
	if l.leader == 0 || l.leader == l.m.node.ID {
		return
	}
	l.attachment++
	l.asked = l.m.node.say(l.leader, l.m.id, &laneMessage{what: laneOpen, life: l.m.node.life.Load(), attachment: l.attachment})
}

// answered handles the leader's reply to ask.
func (l *lane) answered(from record.NodeID, x *laneMessage) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if from == l.leader && x.attachment == l.attachment {
		l.restart(x.number)
	}
}

// linked notes a new connection to a node, or that there is none.
func (l *lane) linked(node record.NodeID, up bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if node != l.leader {
		return
	}
	if l.open, l.asked = false, false; up {
		l.ask()
	}
}

// decided handles the outcome of a command proposed on this node. It is called on the group's
// loop.
func (l *lane) decided(p *carried, err error) {
	if errors.Is(err, replica.ErrStopped) {
		return // check fails all commands; also, Propose may report this inside give
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if p.local == nil && p.pub != nil {
		p.pub.entered() // no local proposal is left to do it
	}
	l.flying--
	l.stumbled = l.stumbled || err != nil || p.skipped
	if l.flying > 0 || !l.stumbled || l.leader != l.m.node.ID {
		return
	}
	l.stumbled, l.open = false, false
	l.arm()
}

// applied takes out a command that was applied here. It is called on the group's loop.
func (l *lane) applied(number uint64) *carried {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.items) == 0 || l.items[0].number != number {
		return nil
	}
	p := l.items[0]
	l.items[0] = nil
	l.items = l.items[1:]
	if l.given > 0 {
		l.given--
		l.bytes -= p.Size()
	}
	return p
}

// goOn sends more commands and wakes catchUp's waiters, after entries were applied.
func (l *lane) goOn() {
	l.mu.Lock()
	l.give()
	first := l.next - uint64(len(l.items))
	var called []catching
	for len(l.waiting) > 0 && l.waiting[0].number < first {
		called = append(called, l.waiting[0])
		l.waiting = l.waiting[1:]
	}
	l.mu.Unlock()
	for _, w := range called {
		w.done()
	}
}

// catchUp calls done when all earlier commands are decided. If none is pending, it
// returns false without calling done.
func (l *lane) catchUp(done func()) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.items) == 0 {
		return false
	}
	l.waiting = append(l.waiting, catching{l.next - 1, l.m.node.Clock.Mono(), done})
	return true
}

// restored fails the commands that a restored snapshot covers with ErrUnknown, since
// their results are lost. It is called on the group's loop.
func (l *lane) restored(next uint64) {
	var lost []*carried
	l.mu.Lock()
	for len(l.items) > 0 && l.items[0].number < next {
		lost, l.items = append(lost, l.items[0]), l.items[1:]
	}
	l.open = false
	l.mu.Unlock()
	for _, p := range lost {
		p.answer(replica.ErrUnknown)
	}
	l.goOn()
}

func (p *carried) answer(err error) {
	if local := p.local; local != nil {
		p.local = nil
		local.Done(err)
	}
}

// arm schedules a check while commands are pending; mu is held.
func (l *lane) arm() {
	if !l.armed && len(l.items) > 0 {
		l.armed = true
		l.m.node.Clock.AfterFunc(laneCheck, func() {
			if l.m.group.Closed() {
				l.end(replica.ErrStopped)
				return
			}
			l.m.group.Post(l.check)
		})
	}
}

// check tries to reopen a closed lane and times out callers that have waited too long.
// It runs on the group's loop.
func (l *lane) check() {
	l.mu.Lock()
	l.armed = false
	switch {
	case l.open:
	case l.leader == l.m.node.ID && l.m.Leads():
		if l.flying == 0 {
			l.restart(l.m.expected())
		}
	case l.leader != 0:
		l.ask()
	}
	late := l.giveUp()
	l.arm()
	l.mu.Unlock()
	for _, answer := range late {
		answer()
	}
}

// giveUp returns callbacks that answer the callers that have timed out. A command that was
// never sent keeps its number but is not executed; the others may still be. mu is held.
func (l *lane) giveUp() (answers []func()) {
	now, timeout := l.m.node.Clock.Mono(), laneTimeout
	if l.m.node.Closed() {
		timeout = laneCheck
	}
	for _, p := range l.items {
		if now-p.since < timeout {
			break
		}
		local := p.local
		if local == nil {
			continue
		}
		p.local = nil
		if !p.sent {
			p.refusal, p.body, p.pub = refusedLate, nil, nil
			answers = append(answers, func() { local.Done(replica.ErrBusy) })
			continue
		}
		if p.pub != nil { // its memory is the caller's
			own := *p.pub
			p.pub = &own
		}
		answers = append(answers, func() { local.Done(replica.ErrUnknown) })
	}
	for ; len(l.waiting) > 0 && now-l.waiting[0].since >= timeout; l.waiting = l.waiting[1:] {
		answers = append(answers, l.waiting[0].done)
	}
	return answers
}

// end fails all pending commands and wakes all waiters when the node stops.
func (l *lane) end(err error) {
	l.mu.Lock()
	items, called := l.items, l.waiting
	l.items, l.waiting, l.open = nil, nil, false
	l.mu.Unlock()
	for _, p := range items {
		if p.sent {
			err = replica.ErrUnknown
		}
		p.answer(err)
	}
	for _, w := range called {
		w.done()
	}
}

// A lane's window: at most this many commands and bytes are in flight, or one larger command.
const (
	laneItems = 1024
	laneBytes = 4 << 20
	// laneCheck is how often a lane with pending commands is checked; laneTimeout is
	// its callers' timeout.
	laneCheck   = 250 * time.Millisecond
	laneTimeout = 30 * time.Second
)
