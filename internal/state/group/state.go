package group

import (
	"fmt"
	"maps"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/deadline"
	"github.com/polylog-mq/polylog/internal/lib/page"
	"github.com/polylog-mq/polylog/internal/record"
)

// State is all groups of a shard. It belongs to the shard's loop.
type State struct {
	settings Settings
	term     record.Term // of the last entry
	groups   map[string]*group
	topics   map[record.TopicID]int // for each topic, the groups with offsets plus those that track it
	timers   queue                  // by the next deadline of a rebalance
	expiries queue                  // by the next expiry check
	held     record.LogTime         // expiry is suspended until this time
	pages    *page.Set[pageKey]
	// rewound has the Count of the last Rewind for each recovered shard.
	rewound map[record.ShardID]uint32
}

// New returns a state without groups.
func New() *State {
	s := &State{settings: DefaultSettings(), groups: map[string]*group{}, topics: map[record.TopicID]int{}}
	s.pages, s.rewound = page.New(s.encodePage), map[record.ShardID]uint32{}
	return s
}

// Settings returns the current settings.
func (s *State) Settings() Settings { return s.settings }

// Begin must be called before the commands of every entry. The first entry of a term comes from
// a new leader. Time without a leader must not count against members, so the timeouts of
// rebalances and reserved member ids restart.
func (s *State) Begin(now record.LogTime, term record.Term) {
	if term == s.term {
		return
	}
	page.Touch(s.pages, pageKey{kind: pageShard})
	s.term = term
	groups := make([]*group, 0, deadline.Len(&s.timers.Queue))
	for _, t := range deadline.All(&s.timers.Queue) {
		groups = append(groups, t.group)
	}
	slices.SortFunc(groups, byID)
	for _, g := range groups {
		s.touch(g)
		g.resume(now, s.settings.InitialDelay)
		s.schedule(g)
	}
}

// resume restarts the group's rebalance and reservation timeouts.
func (g *group) resume(now record.LogTime, initialDelay int32) {
	for i := range g.reserved {
		r := &g.reserved[i]
		r.deadline = now + record.LogTime(r.timeout)
	}
	switch {
	case g.deadline == never:
	case g.initial:
		g.deadline = now + record.LogTime(initialDelay)
	default:
		g.deadline = now + record.LogTime(g.rebalanceTimeout())
	}
}

// Rebalancing reports whether any rebalance or member id reservation is pending, so that Tick
// will have work soon.
func (s *State) Rebalancing() bool { return deadline.Len(&s.timers.Queue) > 0 }

// Apply carries out a command. Answers to waiting requests, that of this very
// command included, are appended to fx.
func (s *State) Apply(now record.LogTime, c Command, fx *Effects) Reply {
	switch c := c.(type) {
	case *Join:
		r, waiting := s.join(now, c, fx)
		return Reply{Waiting: waiting, Join: r}
	case *Sync:
		r, waiting := s.sync(now, c, fx)
		return Reply{Waiting: waiting, Sync: r}
	case *Heartbeat:
		return Reply{Heartbeat: s.heartbeat(now, c, fx)}
	case *Assign:
		s.setTarget(now, c)
		return Reply{}
	case *EnsureShare:
		return Reply{Err: s.ensureShare(now, c)}
	case *Hold:
		return Reply{Err: s.hold(now, c)}
	case *Release:
		return Reply{Err: s.releaseHold(c)}
	case *Leave:
		return s.leave(now, c, fx)
	case *Expire:
		s.expire(now, c, fx)
		return Reply{}
	case *Commit:
		return Reply{Err: s.commit(now, c)}
	case *Fill:
		return Reply{Err: s.fill(now, c)}
	case *Copy:
		return Reply{Err: s.copy(now, c)}
	case *Delete:
		return Reply{Err: s.delete(now, c)}
	case *DeleteOffsets:
		return s.deleteOffsets(c)
	case *Forget:
		s.forget(c)
		return Reply{}
	case *Rewind:
		s.rewind(now, c, fx)
		return Reply{}
	case *Missed:
		s.countMissed(now, c)
		return Reply{}
	case *Track:
		s.track(c)
		return Reply{}
	case *Enlist:
		return Reply{Err: s.enlist(now, c)}
	case *TxnCommit:
		return Reply{Err: s.commitTxn(now, c)}
	case *Resolve:
		s.resolve(now, c)
		return Reply{}
	case *Configure:
		s.configure(c)
		return Reply{}
	}
	panic(fmt.Sprintf("group: a command of type %T", c))
}

// Tick processes a bounded number of expired deadlines. If hold is set, no offsets expire. It
// must be called after the commands of every entry.
func (s *State) Tick(now record.LogTime, hold bool, fx *Effects) {
	for range maxTick {
		if s.timers.next() > now {
			break
		}
		s.handleTimer(now, deadline.First(&s.timers.Queue).group, fx)
	}
	if hold {
		s.held = now + holdPause
		return
	}
	for range maxTick {
		if s.expiries.next() > now {
			break
		}
		s.expireOffsets(now, deadline.First(&s.expiries.Queue).group)
	}
}

// NextDeadline returns when the next Tick has something to do.
func (s *State) NextDeadline() (record.LogTime, bool) {
	at := s.timers.next()
	if e := s.expiries.next(); e != never {
		at = min(at, max(e, s.held))
	}
	return at, at != never
}

// handleTimer handles a group's expired timer.
func (s *State) handleTimer(now record.LogTime, g *group, fx *Effects) {
	s.touch(g)
	before := len(g.reserved)
	g.reserved = slices.DeleteFunc(g.reserved, func(r reservation) bool { return r.deadline <= now })
	if len(g.reserved) < before && g.phase == PreparingRebalance {
		s.settle(now, g, fx)
	}
	if g.deadline <= now {
		if g.phase == PreparingRebalance {
			s.joinsOver(now, g, fx)
		} else {
			s.syncsOver(now, g, fx)
		}
	}
	s.schedule(g)
}

// schedule updates the group's timers. It is the last step of every change to a group; the
// caller has called touch.
func (s *State) schedule(g *group) {
	if g.review {
		g.expires, g.review = g.nextExpiry(s.settings.Retention), false
	}
	s.timers.set(&g.timer, g.nextTimer())
	s.expiries.set(&g.expiry, g.expires)
}

func (s *State) create(id string, now record.LogTime) *group {
	page.Touch(s.pages, pageKey{kind: pageGroup, group: id})
	g := newGroup(id, now)
	s.groups[id] = g
	return g
}

// drop removes a group without members.
func (s *State) drop(g *group) {
	s.touch(g)
	s.setCopied(g, false)
	s.setHold(g, hold{})
	if g.kind != Classic {
		s.touchTarget(g)
	}
	for _, p := range g.pages {
		s.touchOffsets(g, p)
	}
	for _, t := range g.sortedTxns() {
		s.touchTxn(g, t.producer)
	}
	for _, id := range slices.Concat(slices.Sorted(maps.Keys(g.missed)), slices.Sorted(maps.Keys(g.tracked))) {
		s.untrack(g, id)
	}
	for id := range g.topics {
		s.release(id)
	}
	s.timers.set(&g.timer, never)
	s.expiries.set(&g.expiry, never)
	delete(s.groups, g.id)
}

func (s *State) configure(c *Configure) {
	page.Touch(s.pages, pageKey{kind: pageShard})
	s.settings = c.Settings
	for _, g := range s.sorted() {
		s.touch(g)
		g.review = true
		s.schedule(g)
	}
}

func (s *State) delete(now record.LogTime, c *Delete) error {
	switch g := s.groups[c.Group]; {
	case g == nil:
		return ErrUnknownGroup
	case g.phase != Empty:
		return ErrNotEmpty
	case g.held(now):
		return ErrHeld
	default:
		s.drop(g)
		return nil
	}
}

func byID(a, b *group) int {
	switch {
	case a.id < b.id:
		return -1
	case a.id > b.id:
		return 1
	}
	return 0
}

// sorted returns all groups ordered by id.
func (s *State) sorted() []*group {
	groups := make([]*group, 0, len(s.groups))
	for _, g := range s.groups {
		groups = append(groups, g)
	}
	slices.SortFunc(groups, byID)
	return groups
}

// touch must be called before every change to the fields on a group's own checkpoint page.
func (s *State) touch(g *group) { page.Touch(s.pages, pageKey{kind: pageGroup, group: g.id}) }

// touchTarget must be called before a change of a group's type or target.
func (s *State) touchTarget(g *group) { page.Touch(s.pages, pageKey{kind: pageTarget, group: g.id}) }

// touchMember must be called before a change of a member.
func (s *State) touchMember(g *group, m *member) { s.touchMemberID(g, m.id) }

// touchMemberID is touchMember for a member that does not exist yet.
func (s *State) touchMemberID(g *group, id string) {
	page.Touch(s.pages, pageKey{kind: pageMember, group: g.id, member: id})
}

// touchOffsets must be called before a change of a page of offsets.
func (s *State) touchOffsets(g *group, p *offsetPage) {
	page.Touch(s.pages, pageKey{kind: pageOffsets, group: g.id, number: p.number})
}
