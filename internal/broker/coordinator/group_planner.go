package coordinator

import (
	"maps"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/state/group"
)

// planner keeps the target assignment of one consumer or share group up to date, on the leader.
// The assignor runs outside the shard's loop, one run at a time; a run covers all changes since
// the previous one. Heartbeats drive the planner, so it has no timer.
type planner struct {
	g  *groups
	id string
	// visible maps each pattern to a filter for the topics that its latest subscriber may see.
	visible map[string]func(topic string) bool
	// checked is the version of the topic list that the last assignor run saw, and ranAt is
	// when that run began. Both are meaningful only if the field valid is true.
	valid   bool
	checked uint64
	ranAt   time.Duration
	// idle means that the last run changed nothing.
	idle    bool
	running bool
	waiting []func(error) // callers waiting for the next run
}

// plannerOf returns the planner of a group, nil if it needs none or this node does not lead.
func (g *groups) plannerOf(id string) *planner {
	if assigned, _ := g.state.Target(id); !assigned || !g.s.Leads() {
		delete(g.planners, id)
		return nil
	}
	p := g.planners[id]
	if p == nil {
		p = &planner{g: g, id: id, visible: map[string]func(string) bool{}}
		g.planners[id] = p
	}
	return p
}

// replan updates a group's target assignment when no request is waiting for it.
func (g *groups) replan(id string) {
	if p := g.plannerOf(id); p != nil && p.due() && len(p.waiting) == 0 {
		p.await(func(error) {}) // after an error the next heartbeat tries again
	}
}

func (p *planner) setVisibility(pattern string, visible func(string) bool) {
	p.valid = p.valid && p.visible[pattern] != nil
	p.visible[pattern] = visible
}

// due reports whether the group's target assignment may be out of date.
func (p *planner) due() bool {
	n := p.g.all.node
	_, outdated := p.g.state.Target(p.id)
	switch age := n.Clock.Mono() - p.ranAt; {
	case outdated, !p.valid:
		return true
	case p.checked != n.Topics.Version():
		return !p.idle || age >= minReplanInterval
	default:
		return len(p.visible) > 0 && age >= patternRefresh
	}
}

// await calls done after the next assignor run; a run that is already in progress does not
// count. On success done runs on the shard's loop.
func (p *planner) await(done func(error)) {
	p.waiting = append(p.waiting, done)
	if !p.running {
		p.run()
	}
}

func (p *planner) run() {
	g, n := p.g, p.g.all.node
	waiting := p.waiting
	p.waiting, p.running = nil, true
	finish := func(changed bool, err error) {
		answer := func(err error) {
			for _, done := range waiting {
				done(err)
			}
		}
		g.s.Post(func() {
			p.running, p.idle, p.valid = false, !changed, p.valid && err == nil
			onLeader(g.s, func() { answer(err) }, answer)
			if len(p.waiting) > 0 {
				p.run()
			}
		})
	}
	plan := g.state.Plan(p.id)
	if plan == nil || g.planners[p.id] != p {
		finish(false, nil)
		return
	}
	p.valid, p.checked, p.ranAt = true, n.Topics.Version(), n.Clock.Mono()
	used := plan.Patterns()
	maps.DeleteFunc(p.visible, func(pattern string, _ func(string) bool) bool { return !used[pattern] })
	topics := visibleTopics{g.all, maps.Clone(p.visible)}
	n.RunInBackground(func() {
		c := plan.Assign(topics)
		if c == nil {
			finish(false, nil)
			return
		}
		g.s.ProposeOwn(shard.KindGroup, c.AppendTo(nil), func(_ any, err error) { finish(true, err) })
	})
}

// visibleTopics is the topic catalog as the members of one group see it.
type visibleTopics struct {
	co      *Coordinator
	visible map[string]func(topic string) bool
}

// Topic implements group.Catalog.
func (v visibleTopics) Topic(name string) group.Topic { return v.co.topic(name) }

// Matching implements group.Catalog.
func (v visibleTopics) Matching(pattern string, matches func(string) bool) (names []string, ok bool) {
	visible := v.visible[pattern]
	if visible == nil {
		return nil, false
	}
	for t := range v.co.definitions.Topics() {
		if matches(t.Name) && visible(t.Name) {
			names = append(names, t.Name)
		}
	}
	return names, true
}

func (co *Coordinator) topic(name string) group.Topic {
	t := co.definitions.Topic(name)
	if t == nil {
		return group.Topic{Name: name}
	}
	return group.Topic{ID: t.ID, UUID: t.UUID, Name: name, Partitions: int32(len(t.Partitions))}
}
