package shard

import (
	"errors"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
)

// lane is this node's way to a group that several nodes can lead. Commands leave under
// numbers that the group's log knows (dedup.Lanes), to whoever leads, be it this node.
// They stay here until this node has applied them, which also says what became of them;
// whatever happens on the way, they are sent again, in order, and applied once. So
// callers notice a change of leaders as a pause.
type lane struct {
	m *Member

	mu sync.Mutex
	// items are not known to be applied, by number; next is that of the next one.
	items []*carried
	next  uint64
	// leader is who leads, 0 if nobody is known to. open says that he has told which
	// number is next; given is how many of items he has been handed since, and bytes
	// their size. attachment counts how often he was asked, so that late answers to
	// earlier questions are known.
	leader     record.NodeID
	attachment uint64
	asked      bool
	open       bool
	given      int
	bytes      int
	// flying are those proposed on this node and not decided; stumbled says that one
	// of them was not taken: then those behind it are not either.
	flying   int
	stumbled bool

	armed   bool
	waiting []catching
}

// catching is who waits until all commands up to a number are decided.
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

// give hands on what waits, as far as the window allows; mu is held.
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
			l.open = false // asked again by check, or when there is a connection
		}
	}
}

// restart begins with a number anew; mu is held.
func (l *lane) restart(number uint64) {
	l.asked = false
	first := l.next - uint64(len(l.items))
	if number == 0 || number < first || number > l.next {
		l.open = false // who says so has not applied what this node has, or is about to end
		return
	}
	l.open, l.given, l.bytes = true, int(number-first), 0
	for _, p := range l.items[:l.given] {
		l.bytes += p.Size()
	}
	l.give()
}

// follow turns to another leader. It is called on the group's loop; all that was
// proposed on this node has been decided.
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

// answered takes the leader's answer.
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

// decided takes back what was proposed on this node. It is called on the group's loop.
func (l *lane) decided(p *carried, err error) {
	if errors.Is(err, replica.ErrStopped) {
		return // check ends all; and Propose itself may say so, within give
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if p.local == nil && p.pub != nil {
		p.pub.entered() // nobody else does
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

// goOn is called after entries were applied.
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

// catchUp calls done when all that was sent before is decided; it reports false if that
// is so already.
func (l *lane) catchUp(done func()) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.items) == 0 {
		return false
	}
	l.waiting = append(l.waiting, catching{l.next - 1, l.m.node.Clock.Mono(), done})
	return true
}

// restored answers those whose commands are applied by a state that came as a whole:
// nobody knows what became of them. It is called on the group's loop.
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

// arm sees to it that the lane is looked at as long as something waits; mu is held.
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

// check asks again what was not answered, and gives up what has waited for long without
// a leader. It runs on the group's loop.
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

// giveUp returns the answers of those whose callers have waited for too long. What was
// never handed on keeps its number and is not carried out; the rest may be. mu is held.
func (l *lane) giveUp() (answers []func()) {
	now, patience := l.m.node.Clock.Mono(), lanePatience
	if l.m.node.Closed() {
		patience = laneCheck
	}
	for _, p := range l.items {
		if now-p.since < patience {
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
	for ; len(l.waiting) > 0 && now-l.waiting[0].since >= patience; l.waiting = l.waiting[1:] {
		answers = append(answers, l.waiting[0].done)
	}
	return answers
}

// end answers all that waits: the node stops.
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

// Limits of a lane: so many commands and bytes are under way, or one that is larger.
const (
	laneItems = 1024
	laneBytes = 4 << 20
	// laneCheck is how often a lane is looked at that waits, lanePatience how long its
	// callers wait.
	laneCheck    = 250 * time.Millisecond
	lanePatience = 30 * time.Second
)
