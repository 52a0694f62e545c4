package group

import (
	"cmp"
	"maps"
	"slices"

	"github.com/polylog-mq/polylog/internal/record"
)

// target is the target assignment of a Consumer or Share group; each member has its own
// part. It is out of date while its epoch is below the group's.
type target struct {
	// began is when the group was created or converted to its current type. It distinguishes
	// the group from an earlier group of the same name.
	began    record.LogTime
	epoch    int32
	assignor string
	topics   *topicIndex
	owners   map[Partition]owner // of a Consumer group
}

// Assign replaces the target assignment. It holds the assignor's result and not its input, so
// that improving an assignor does not change how an old log is replayed. The command has no
// effect if the group's target has changed since the assignor ran.
type Assign struct {
	Group string
	// Began and After identify the target that this one was computed from.
	Began record.LogTime
	After int32
	// Epoch is the group's epoch at the time when the assignment was computed.
	Epoch    int32
	Assignor string
	// Topics are all topics that any member subscribes to, sorted by name, or nil if they are
	// unchanged.
	Topics []Topic
	// Targets lists only the members whose target changes.
	Targets []MemberTarget
}

// MemberTarget is one member's target assignment.
type MemberTarget struct {
	// Order identifies the member by its join order, which, unlike the member id, survives the
	// restart of a static member.
	Order      uint64
	Partitions Partitions
}

func (s *State) setTarget(now record.LogTime, c *Assign) {
	g := s.groups[c.Group]
	if g == nil || g.kind == Classic || g.target.began != c.Began || g.target.epoch != c.After || c.Epoch < c.After || c.Epoch > g.generation {
		return
	}
	s.touch(g)
	s.touchTarget(g)
	g.target.epoch, g.target.assignor = c.Epoch, c.Assignor
	if c.Epoch == c.After { // the change was not caused by a member
		g.generation++
		g.target.epoch++
		g.cause = Cause{Reason: TopicsChanged, At: now}
	}
	if c.Topics != nil {
		g.target.topics = newTopicIndex(c.Topics)
	}
	for _, t := range c.Targets {
		if i, ok := slices.BinarySearchFunc(g.members, t.Order, func(m *member, order uint64) int { return cmp.Compare(m.order, order) }); ok {
			s.touchMember(g, g.members[i])
			g.members[i].target = t.Partitions
		}
	}
	g.review = true
	s.schedule(g)
}

// shrunk updates a Consumer or Share group after members were removed.
func (s *State) shrunk(now record.LogTime, g *group, fx *Effects) {
	if s.downgrade(now, g, fx) {
		return
	}
	g.generation++
	if len(g.members) == 0 {
		s.touchTarget(g)
		g.target.epoch, g.target.topics = g.generation, newTopicIndex(nil)
		g.enter(Empty, now)
	}
}

// Target reports whether the group has members and uses a server-side assignor and, if so,
// whether members or subscriptions have changed since the last assignment.
func (s *State) Target(group string) (assigned, outdated bool) {
	g := s.groups[group]
	if g == nil || g.kind == Classic || len(g.members) == 0 {
		return false, false
	}
	return true, g.target.epoch < g.generation
}

// Catalog is what a Plan needs to know of the cluster's topics.
type Catalog interface {
	// Topic returns the topic with this name. Its partition count is 0 if it does not exist.
	Topic(name string) Topic
	// Matching returns the matching names among the topics that the pattern's subscribers are
	// authorized to see. ok is false if their authorization is not known yet.
	Matching(pattern string, matches func(name string) bool) (names []string, ok bool)
}

// Plan is the input of an assignment, copied from the state. It may be handed to another
// goroutine.
type Plan struct {
	base    Assign
	kind    Type
	topics  []Topic
	members []planned
}

// planned is a member of a Plan.
type planned struct {
	order    uint64
	name     string // instance id, or else member id
	interest interest
	target   Partitions
}

// Plan returns the input for the next target of a group, nil if it needs none.
func (s *State) Plan(group string) *Plan {
	if assigned, _ := s.Target(group); !assigned {
		return nil
	}
	g := s.groups[group]
	p := &Plan{
		base: Assign{Group: group, Began: g.target.began, After: g.target.epoch, Epoch: g.generation},
		kind: g.kind, topics: g.target.topics.list, members: make([]planned, len(g.members)),
	}
	for i, m := range g.members {
		p.members[i] = planned{order: m.order, name: cmp.Or(m.instance, m.id), interest: m.interest, target: m.target}
	}
	return p
}

// Patterns returns the set of the patterns that members subscribe to.
func (p *Plan) Patterns() map[string]bool {
	patterns := map[string]bool{}
	for i := range p.members {
		if pattern := p.members[i].interest.pattern; pattern != "" {
			patterns[pattern] = true
		}
	}
	return patterns
}

// Assign runs the assignor. It returns nil if the target is right as it is.
func (p *Plan) Assign(catalog Catalog) *Assign {
	c := p.base
	c.Assignor = p.assignor()
	wanted := p.subscribers(catalog)
	for i, list := range assignors[c.Assignor](p.members, wanted) {
		if m, target := &p.members[i], NewPartitions(list); !slices.Equal(target, m.target) {
			c.Targets = append(c.Targets, MemberTarget{m.order, target})
		}
	}
	topics := make([]Topic, len(wanted))
	for i := range wanted {
		topics[i] = wanted[i].Topic
	}
	if !slices.Equal(topics, p.topics) {
		c.Topics = topics
	}
	if c.Epoch == c.After && c.Topics == nil && c.Targets == nil {
		return nil
	}
	return &c
}

// assignor returns the assignor that most members prefer.
func (p *Plan) assignor() string {
	votes := map[string]int{}
	for i := range p.members {
		votes[p.members[i].interest.assignor]++
	}
	switch {
	case p.kind == Share:
		return simpleAssignor
	case votes[rangeAssignor] > votes[uniformAssignor]:
		return rangeAssignor
	}
	return uniformAssignor
}

// subscribers returns the subscribed topics that exist, sorted by name.
func (p *Plan) subscribers(catalog Catalog) (wanted []subscribed) {
	matched := map[string][]string{}
	for pattern := range p.Patterns() {
		matched[pattern] = p.matching(catalog, pattern)
	}
	byName := map[string][]int{}
	for i := range p.members {
		in := &p.members[i].interest
		for _, name := range slices.Concat(in.topics, matched[in.pattern]) {
			if list := byName[name]; len(list) == 0 || list[len(list)-1] != i {
				byName[name] = append(list, i)
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		if t := catalog.Topic(name); t.Partitions > 0 {
			wanted = append(wanted, subscribed{t, byName[name]})
		}
	}
	return wanted
}

// matching returns the topics that a pattern selects. A new shard leader does not know which
// topics the subscribers are authorized to see until a subscriber sends a heartbeat. Until then
// the subscribers keep their current topics.
func (p *Plan) matching(catalog Catalog, pattern string) []string {
	matches, err := compilePattern(pattern)
	if err != nil {
		return nil // Check rejects invalid patterns
	}
	names, ok := catalog.Matching(pattern, matches)
	if ok {
		return names
	}
	held := map[[16]byte]bool{}
	for i := range p.members {
		if m := &p.members[i]; m.interest.pattern == pattern {
			for _, part := range m.target {
				held[part.Topic] = true
			}
		}
	}
	for _, t := range p.topics {
		if held[t.UUID] && matches(t.Name) {
			names = append(names, t.Name)
		}
	}
	return names
}
