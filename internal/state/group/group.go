package group

import (
	"bytes"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
)

// Type is a group's protocol. All types share one namespace of ids. The numbers are stored;
// those of Classic and Consumer match Kafka's member types.
type Type uint8

// The types of groups.
const (
	// Classic: the group leader assigns partitions, and all members pause during the rebalance.
	Classic Type = iota
	// Consumer: the server assigns partitions, and each member reconciles independently
	// (KIP-848).
	Consumer
	// Share: as Consumer, but members may have partitions in common, and there are no
	// committed offsets (KIP-932).
	Share
)

// String returns Kafka's name of the type.
func (t Type) String() string { return [...]string{"classic", "consumer", "share"}[t] }

// Phase is the state of a group, with Kafka's names.
type Phase uint8

// The phases of a group.
const (
	// Empty: no members, perhaps offsets.
	Empty Phase = iota
	// PreparingRebalance: members are joining.
	PreparingRebalance
	// CompletingRebalance: members wait for the leader's assignment.
	CompletingRebalance
	// Stable: every member that asks gets its assignment.
	Stable
	// Dead: a group that does not exist.
	Dead
	// Assigning: the target assignment of a Consumer group is out of date. Assigning and
	// Reconciling are only reported to clients; the stored phase is Stable.
	Assigning
	// Reconciling: members of a Consumer group are on the way to their targets.
	Reconciling
)

// String returns the name that Kafka shows to people.
func (p Phase) String() string {
	names := [...]string{"Empty", "PreparingRebalance", "CompletingRebalance", "Stable", "Dead", "Assigning", "Reconciling"}
	if int(p) < len(names) {
		return names[p]
	}
	return "Unknown"
}

// group is one group. See page.go for its checkpoint encoding.
type group struct {
	id           string
	phase        Phase
	since        record.LogTime // when the phase began
	kind         Type
	target       *target // nil in a classic group
	cause        Cause   // of the last rebalance
	generation   int32   // the group epoch in a Consumer or Share group
	protocolType string  // "" for a group that has only ever had offsets
	protocol     string  // of the present generation
	leader       string  // a member's id, "" if there are no members
	seen         uint64  // counter for member.seen and member.order

	// deadline ends the current rebalance step (joining, or syncing, which may extend into
	// Stable). It equals the constant never if there is no such step.
	deadline record.LogTime
	// initial means that the rebalance started in an Empty group. Such a rebalance waits until
	// its deadline. While new members keep arriving, the deadline is extended, by at most
	// g.left ms in total.
	initial bool
	left    int64
	arrived bool

	members  []*member // in the order of their first join
	byID     map[string]*member
	static   map[string]*member // by instance id
	reserved []reservation

	topics  map[record.TopicID]*topicOffsets
	missed  map[record.TopicID]map[int32]missedCount // by topic and partition
	tracked map[record.TopicID]*trackedTopic
	pages   []*offsetPage
	txns    map[int64]*txn // by producer
	room    int            // all pages before this index are full
	hold    hold
	copied  bool // all offsets come from a Copy
	// g.expires is when to check the offsets, or the group itself, for expiry. Setting g.review
	// makes State.schedule recompute that time.
	expires record.LogTime
	review  bool

	loaded bool  // false until RestorePage has read the group's own page
	timer  timer // in State.timers
	expiry timer // in State.expiries
}

// reservation is a member id that was given to a client that has yet to join
// with it.
type reservation struct {
	member   string
	timeout  int32
	deadline record.LogTime
}

// member is a member of a group.
type member struct {
	id, instance, clientID, clientHost string
	session, rebalance                 int32 // timeouts in ms
	protocols                          []Protocol
	assignment                         []byte
	order                              uint64 // its place in group.members
	seen                               uint64
	fresh                              bool // not yet part of any generation
	joined                             bool // has joined, and is waiting for the rebalance to end
	synced                             bool // has asked for its assignment in this generation
	progress
}

func newGroup(id string, now record.LogTime) *group {
	g := &group{
		id: id, since: now, deadline: never, expires: never, review: true, loaded: true,
		byID: map[string]*member{}, static: map[string]*member{}, topics: map[record.TopicID]*topicOffsets{},
	}
	g.timer = timer{group: g, at: never}
	g.expiry = timer{group: g, at: never}
	return g
}

func (g *group) enter(p Phase, now record.LogTime) { g.phase, g.since, g.review = p, now, true }

// next increments the group's counter and returns the new value.
func (g *group) next() uint64 {
	g.seen++
	return g.seen
}

// check verifies that a request comes from a current member.
func (g *group) check(id, instance string) error {
	if instance != "" {
		switch holder := g.static[instance]; {
		case holder == nil:
			return ErrUnknownMember
		case holder.id != id:
			return ErrFencedInstance
		}
	}
	if g.byID[id] == nil {
		return ErrUnknownMember
	}
	return nil
}

// supports reports whether a member with these protocols is compatible with the group.
func (g *group) supports(protocolType string, protocols []Protocol) bool {
	if protocolType == "" || len(protocols) == 0 {
		return false
	}
	if len(g.members) == 0 {
		return true
	}
	return protocolType == g.protocolType &&
		slices.ContainsFunc(protocols, func(p Protocol) bool { return g.common(p.Name) })
}

// common reports whether every classic member supports the protocol.
func (g *group) common(protocol string) bool {
	return !slices.ContainsFunc(g.members, func(m *member) bool { return m.classic() && !m.follows(protocol) })
}

// elect chooses the group's protocol. Each member votes for its first protocol that all members
// support, and the leader's preference breaks ties.
func (g *group) elect() string {
	followers := map[string]int{}
	for _, m := range g.members {
		for i, p := range m.protocols {
			if !slices.ContainsFunc(m.protocols[:i], func(q Protocol) bool { return q.Name == p.Name }) {
				followers[p.Name]++
			}
		}
	}
	votes := map[string]int{}
	for _, m := range g.members {
		for _, p := range m.protocols {
			if followers[p.Name] == len(g.members) {
				votes[p.Name]++
				break
			}
		}
	}
	best := ""
	for _, p := range g.byID[g.leader].protocols {
		if votes[p.Name] > votes[best] {
			best = p.Name
		}
	}
	return best
}

func (g *group) add(m *member, protocolType string) {
	if len(g.members) == 0 {
		g.protocolType = protocolType
	}
	m.order = g.next()
	g.members = append(g.members, m)
	g.index(m)
	if g.leader == "" {
		g.leader = m.id
	}
}

func (g *group) index(m *member) {
	g.byID[m.id] = m
	if m.instance != "" {
		g.static[m.instance] = m
	}
}

func (g *group) remove(m *member) {
	if g.kind == Consumer && !fault.On(fault.KeepOwner) {
		g.take(m, &step{})
	}
	g.members = slices.DeleteFunc(g.members, func(o *member) bool { return o == m })
	delete(g.byID, m.id)
	if g.static[m.instance] == m {
		delete(g.static, m.instance)
	}
	if g.leader == m.id {
		g.leader = ""
		if len(g.members) > 0 {
			g.leader = g.members[0].id
		}
	}
}

// takeReservation ends a reservation and reports whether there was one.
func (g *group) takeReservation(id string) bool {
	before := len(g.reserved)
	g.reserved = slices.DeleteFunc(g.reserved, func(r reservation) bool { return r.member == id })
	return len(g.reserved) < before
}

func (g *group) joinedCount() int {
	n := 0
	for _, m := range g.members {
		if m.joined {
			n++
		}
	}
	return n
}

// complete reports whether all members have joined and no member id is still reserved.
func (g *group) complete() bool {
	return len(g.reserved) == 0 && g.joinedCount() == len(g.members)
}

// rebalanceTimeout returns the longest rebalance timeout of any member, in ms.
func (g *group) rebalanceTimeout() int64 {
	longest := int32(0)
	for _, m := range g.members {
		longest = max(longest, m.rebalance)
	}
	return int64(longest)
}

// nextTimer returns the nearest deadline of a rebalance or a reservation.
func (g *group) nextTimer() record.LogTime {
	at := g.deadline
	for _, r := range g.reserved {
		at = min(at, r.deadline)
	}
	return at
}

func (m *member) follows(protocol string) bool {
	return slices.ContainsFunc(m.protocols, func(p Protocol) bool { return p.Name == protocol })
}

// metadata returns the member's subscription for a protocol.
func (m *member) metadata(protocol string) []byte {
	for _, p := range m.protocols {
		if p.Name == protocol {
			return p.Metadata
		}
	}
	return nil
}

// matches reports whether a join's protocols and metadata are unchanged.
func (m *member) matches(ps []Protocol) bool {
	return slices.EqualFunc(m.protocols, ps, func(a, b Protocol) bool {
		return a.Name == b.Name && bytes.Equal(a.Metadata, b.Metadata)
	})
}
