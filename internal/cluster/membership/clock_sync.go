package membership

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
)

const (
	// clockEvery is how often a node asks for the time, and for how long after its question an answer
	// counts. A node that does not know the time yet asks every retryDelay.
	clockEvery = time.Second
	// guessAfter is how long a node hears clocks without an agreement before it guesses the time.
	guessAfter = 3 * time.Second
	// disputeAfter is how long an agreement may be missing before that is reported.
	disputeAfter = 5 * time.Second
)

// clocks is what a node has heard of other nodes' clocks. All durations are monotonic times.
type clocks struct {
	mu sync.Mutex
	// questions have the time of their arrival in the field sent.
	questions map[record.NodeID]clockQuestion
	answers   map[record.NodeID]clockSample
	// disputed is set if answers have arrived since disputedAt, and have led to no agreement.
	disputed   bool
	disputedAt time.Duration
}

// clockSample is an answer, with what the sender's machine showed at this node's monotonic time 0.
type clockSample struct {
	clockAnswer
	origin time.Time
}

// attachClock connects the host to cluster time.
func (m *Manager) attachClock() {
	m.clocks.questions, m.clocks.answers = map[record.NodeID]clockQuestion{}, map[record.NodeID]clockSample{}
	if m.isMember() && !fault.On(fault.StampBeforeAgreement) {
		atomicptr.Store(&m.o.Clock.adopted, &adoptedTime{trust: replica.TimeUnknown})
	}
	m.host.SetTimeSource(m)
	m.o.Calls.Handle(clockAskService, m.answerClock)
	m.o.Calls.Handle(clockAnswerService, m.takeClock)
	m.o.Calls.Handle(clockResetService, func([]byte) []byte {
		m.host.ResetTime()
		return nil
	})
}

// TimeTrust implements replica.TimeSource.
func (m *Manager) TimeTrust() replica.Trust { return atomicptr.Load(&m.o.Clock.adopted).trust }

// keepTime compares clocks, and lets the host notice jumps, until ctx is done.
func (m *Manager) keepTime(ctx context.Context) {
	var warning finding
	for ctx.Err() == nil {
		if m.isMember() {
			m.askClocks()
		}
		m.host.ReviewTime()
		if warning.due(m.clockFinding(), m.env.Now()) {
			m.o.Logger.Warn(warning.text + "; see 'polylog clock status'")
		}
		if m.TimeTrust() == replica.TimeUnknown {
			m.env.sleep(ctx, retryDelay)
		} else {
			m.env.sleep(ctx, clockEvery)
		}
	}
}

// askClocks asks the metadata voters for the time. A node without a trusted time asks all nodes.
func (m *Manager) askClocks() {
	g := m.host.Group(record.MetadataShard)
	if g == nil {
		return
	}
	if g.IsLeader() && !g.Shared() {
		m.clocks.mu.Lock()
		defer m.clocks.mu.Unlock()
		m.clocks.disputed = false
		m.adoptTime(adoptedTime{})
		return
	}
	asked, _ := g.Members()
	if m.TimeTrust() != replica.TimeTrusted {
		for _, n := range m.members().Nodes() {
			asked = append(asked, n.ID)
		}
	}
	slices.Sort(asked)
	q := clockQuestion{m.ownClock(), m.o.Clock.Mono()}
	body := codec.AppendFields(nil, q.fields)
	for _, id := range slices.Compact(asked) {
		if id != q.from.Node {
			m.o.Calls.Tell(id, clockAskService, body)
		}
	}
}

func (m *Manager) ownClock() NodeClock {
	_, offset := m.o.Clock.read()
	return NodeClock{m.broker.NodeID(), offset, m.host.GroupsAhead()}
}

func (m *Manager) metadataVoters() []record.NodeID {
	if g := m.host.Group(record.MetadataShard); g != nil {
		return g.Status().Voters
	}
	return nil
}

// answerClock serves clockAskService.
func (m *Manager) answerClock(body []byte) []byte {
	var q clockQuestion
	if !decodes(body, q.fields) {
		return nil
	}
	adopted, mono := atomicptr.Load(&m.o.Clock.adopted), m.o.Clock.Mono()
	now, offset := m.o.Clock.read()
	a := clockAnswer{
		from: NodeClock{m.broker.NodeID(), offset, m.host.GroupsAhead()}, sent: q.sent, machine: now.Add(offset).UnixMilli(),
		agreed: adopted.agreed(), voters: uint32(len(m.metadataVoters())),
	}
	if adopted.trust == replica.TimeUnknown {
		a.voters = max(a.voters, 2) // its checkpoint may be from when it was the only voter
	}
	c := &m.clocks
	c.mu.Lock()
	delete(c.questions, q.from.Node)
	if q.from.wrong() {
		c.questions[q.from.Node] = clockQuestion{q.from, mono}
	}
	a.others = c.wrongAskers(mono)
	c.mu.Unlock()
	m.o.Calls.Tell(q.from.Node, clockAnswerService, codec.AppendFields(nil, a.fields))
	return nil
}

func (a *adoptedTime) agreed() bool { return a.trust == replica.TimeTrusted && !a.origin.IsZero() }

// wrongAskers lists the nodes whose recent question has described a wrong time. The caller holds c.mu.
func (c *clocks) wrongAskers(mono time.Duration) (all []NodeClock) {
	maps.DeleteFunc(c.questions, func(_ record.NodeID, q clockQuestion) bool { return mono-q.sent >= aliveFor })
	for _, id := range slices.Sorted(maps.Keys(c.questions)) {
		all = append(all, c.questions[id].from)
	}
	return all
}

// takeClock serves clockAnswerService.
func (m *Manager) takeClock(body []byte) []byte {
	var a clockAnswer
	c, mono := &m.clocks, m.o.Clock.Mono()
	if !decodes(body, a.fields) || a.sent > mono || mono-a.sent >= clockEvery {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.answers[a.from.Node] = clockSample{a, time.UnixMilli(a.machine).Add(-(a.sent + mono) / 2)}
	m.compareClocks(mono)
	return nil
}

// compareClocks adopts the best time that the recent answers give. The caller holds m.clocks.mu.
func (m *Manager) compareClocks(mono time.Duration) {
	c, voters := &m.clocks, m.metadataVoters()
	own := m.o.Clock.Clock.Now().Round(0).Add(-m.o.Clock.Mono())
	all, electorate := []time.Time{own}, len(voters)
	var votes, inherited []time.Time
	if slices.Contains(voters, m.broker.NodeID()) {
		votes, electorate = append(votes, own), max(electorate, 2) // askClocks recognizes a sole voter
	}
	for id, s := range c.answers {
		if mono-s.sent >= clockEvery {
			continue
		}
		all, electorate = append(all, s.origin), max(electorate, int(s.voters))
		if slices.Contains(voters, id) {
			votes = append(votes, s.origin)
		}
		if s.agreed {
			inherited = append(inherited, s.origin.Add(-s.from.Offset))
		}
	}
	origin, ok := agreedTime(votes, electorate)
	if !c.disputed {
		c.disputedAt = mono
	}
	c.disputed = !ok
	switch {
	case ok:
		m.adoptTime(adoptedTime{origin: origin})
	case atomicptr.Load(&m.o.Clock.adopted).agreed(): // the monotonic clock continues the last agreement
	case len(inherited) > 0:
		m.adoptTime(adoptedTime{origin: slices.MinFunc(inherited, time.Time.Compare)})
	case mono-c.disputedAt >= guessAfter && m.TimeTrust() != replica.TimeGuessed:
		m.adoptTime(adoptedTime{guessedTime(all, m.host.NewestTime().Add(-mono)), replica.TimeGuessed})
	}
}

func (m *Manager) adoptTime(t adoptedTime) {
	if old := atomicptr.Swap(&m.o.Clock.adopted, &t); old.trust != t.trust || t.origin.Sub(old.origin).Abs() > ClockTolerance {
		m.host.ReviewTime()
	}
}
