package shard

import (
	"time"

	"github.com/polylog-mq/polylog/internal/codec"
	"github.com/polylog-mq/polylog/internal/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
)

// visit is the leader's state for another node's lane. It accepts only the next command
// in sequence, so the log never has a gap. After a command fails, it accepts none until
// all in flight are decided, and then tells the lane which number to resend from. The
// group's loop owns it.
type visit struct {
	from       record.NodeID
	life       uint64
	attachment uint64
	next       uint64
	flying     int
	stumbled   bool
	asked      bool // the lane is owed a laneNext
}

// expected returns the number of the next command of this node's own lane.
func (m *Member) expected() uint64 { return m.lanes.Next(m.node.ID, m.node.life.Load()) }

// visited handles a message from another node's lane.
func (m *Member) visited(from record.NodeID, x *laneMessage) {
	v := m.visits[from]
	if v == nil || v.life != x.life {
		if x.what != laneOpen {
			return
		}
		v = &visit{from: from, life: x.life}
		m.visits[from] = v
	}
	switch {
	case x.what == laneOpen:
		v.attachment, v.asked = x.attachment, true
		m.tell(v)
	case !m.Leads() || x.attachment != v.attachment || x.number != v.next || v.stumbled || v.asked:
		// Stale; the lane will resend it.
	default:
		m.takeIn(v, x)
	}
}

// tell sends the next number to a lane that is owed it, once that number is certain.
func (m *Member) tell(v *visit) {
	if !v.asked || !m.Leads() || v.stumbled && v.flying > 0 {
		return
	}
	if v.flying == 0 {
		v.next, v.stumbled = m.lanes.Next(v.from, v.life), false
	}
	v.asked = false
	m.node.say(v.from, m.id, &laneMessage{what: laneNext, life: v.life, attachment: v.attachment, number: v.next})
}

// takeIn proposes a command of another node.
func (m *Member) takeIn(v *visit, x *laneMessage) {
	p := &carried{m: m, from: v.from, life: v.life, number: x.number, refusal: x.refusal, kind: x.kind, body: x.body, visit: v}
	if x.refusal == accepted && x.kind == KindAppend {
		if p.shard = m.node.Shard(m.id); !p.readPublish() {
			return
		}
		if err := m.node.health.get().refusal(); err != nil {
			p.refusal = refusalOf(err)
		}
	}
	if err := replica.Fits(p.Size()); p.refusal == accepted && err != nil {
		p.refusal = refusalOf(err)
	}
	if p.refusal == accepted && !m.node.Host.HasRoom(p.Size()) {
		p.refusal = refusedRoom
	}
	if p.refusal != accepted && fault.On(fault.UnloggedRefusal) {
		v.next++
		return
	}
	if p.refusal != accepted {
		p.body, p.pub = nil, nil
	}
	v.next++
	v.flying++
	m.group.Propose(p)
}

// readPublish decodes the body, an append command in its logged form, into p.pub.
func (p *carried) readPublish() bool {
	targets, facts, terms, batch, err := splitAppend(p.body)
	if err != nil || targets.len() == 0 {
		return false
	}
	if n, err := record.Size(batch); err != nil || n != len(batch) {
		return false
	}
	p.pub = &appendProposal{batch: batch, published: published{facts: facts}}
	for i := range targets.len() {
		p.pub.targets = append(p.pub.targets, targets.at(i))
	}
	if len(terms) > 0 {
		r := codec.NewReader(terms)
		p.pub.terms, _ = readTerms(&r)
		return r.Err() == nil
	}
	return true
}

// decided handles the outcome of a command from another node's lane.
func (m *Member) decided(p *carried, err error) {
	v := p.visit
	v.flying--
	v.stumbled = v.stumbled || err != nil || p.skipped
	if v.flying > 0 || !v.stumbled || m.visits[v.from] != v || !m.Leads() {
		return
	}
	v.asked = true
	m.node.Clock.AfterFunc(visitPause, func() { m.group.Post(func() { m.tell(v) }) })
}

// visitPause is the delay before a lane is told to resend after a failed command.
const visitPause = 20 * time.Millisecond
