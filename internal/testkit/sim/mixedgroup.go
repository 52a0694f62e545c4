package sim

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/kafkaconfig"
	"github.com/polylog-mq/polylog/internal/state/dynamic"
	"github.com/polylog-mq/polylog/internal/state/group"
)

// mixedGroup names a group whose members pick the classic protocol or the KIP-848 protocol each
// time they start, so that the group is converted back and forth.
const mixedGroup = "mixed"

// mixedMembers holds the members of mixedGroup and checks their ownership of partitions.
type mixedMembers struct {
	w       *world
	topic   *topicPlan
	members []*mixedMember
	// tenures lists, by partition, the ownership periods (see type tenure) that have an
	// accepted commit and no successor yet.
	tenures       map[int32][]*tenure
	ending, ended bool
}

// tenure is a period in which a member believes that it owns a partition. The accepted commits
// of two tenures must not interleave, or the partition would have had two owners. This check
// holds regardless of clock skew and stale leaders.
type tenure struct {
	member    string
	committed bool
	successor string // the member that committed next
}

func newMixedMembers(w *world, t *topicPlan) *mixedMembers {
	g := &mixedMembers{w: w, topic: t, tenures: map[int32][]*tenure{}}
	for i := range w.o.MixedMembers {
		m := &mixedMember{mixedMembers: g, name: fmt.Sprintf("migrant-%d", i)}
		if w.clients.IntN(3) == 0 {
			m.static = m.name
		}
		g.members = append(g.members, m)
	}
	return g
}

// begin gives the group short sessions, and then starts its members.
func (g *mixedMembers) begin() {
	cmd := &dynamic.Alter{
		Resource: dynamic.Resource{Level: dynamic.Group, Name: mixedGroup},
		Changes:  []kafkaconfig.Change{{Name: "consumer.session.timeout.ms", Value: "6000"}},
	}
	again := func() { g.w.after(time.Second, g.begin) }
	g.w.ask(g.w.randomNode(), 0, func(b *broker.Broker, reply func(func())) {
		b.Metadata.AlterSettings(nil, cmd, false, func(err error) {
			reply(func() {
				if err != nil {
					again()
					return
				}
				for _, m := range g.members {
					m.restart()
				}
			})
		})
	}, again)
}

func (g *mixedMembers) finish() { g.ending = true }

// busy reports unfinished work until every partition has exactly one owner whose commits are
// accepted.
func (g *mixedMembers) busy() string {
	for p := range g.topic.partitions {
		owners := 0
		for _, m := range g.members {
			if t := m.owned[p]; t != nil && t.committed && t.successor == "" {
				owners++
			}
		}
		if owners != 1 && !g.ended {
			return fmt.Sprintf("partition %d has %d owners in group %s", p, owners, mixedGroup)
		}
	}
	g.ended = g.ending
	return ""
}

// mixedMember is one member. It has one request under way at a time.
type mixedMember struct {
	*mixedMembers
	name, static string
	starts       int
	classic      bool
	id           string
	epoch        int32 // member epoch, or classic generation; 0 if the member must join
	owned        map[int32]*tenure
	reported     bool // the coordinator knows the member's partitions
	beaten       time.Duration
}

// restart restarts the member's process after a delay.
func (m *mixedMember) restart() {
	m.starts++
	m.classic, m.id, m.epoch, m.owned = m.w.clients.IntN(2) == 0, "", 0, nil
	m.w.after(around(m.w.clients, 2*time.Second), m.step)
}

func (m *mixedMember) step() {
	chance := m.w.clients.IntN(120)
	switch {
	case m.ended:
	case chance == 0 && !m.ending:
		m.w.note("%s: dies", m.name)
		m.restart()
	case chance == 1 && !m.ending:
		m.w.note("%s: stalls", m.name)
		m.w.after(around(m.w.clients, 8*time.Second), m.step)
	case chance < 5 && !m.ending && m.epoch > 0:
		m.leave()
	case m.classic && m.epoch == 0:
		m.join()
	case len(m.owned) > 0 && (m.w.clock.Mono() < m.beaten+2*time.Second || chance%2 == 0):
		m.commit(slices.Sorted(maps.Keys(m.owned))[m.w.clients.IntN(len(m.owned))])
	default:
		m.beaten = m.w.clock.Mono()
		m.heartbeat()
	}
}

// ask sends a request to the coordinator. The function do responds with an error, or with the
// function to run next.
func (m *mixedMember) ask(do func(b *broker.Broker, t *shard.Topic, answer func(err error, then func()))) {
	var at *node
	if n := m.w.servingNode(); !n.down && !n.paused {
		at = m.w.node(n.broker.Groups.CoordinatorOf(mixedGroup))
	}
	m.w.ask(at, 7*time.Second, func(b *broker.Broker, reply func(func())) {
		if t := b.Metadata.Topic(m.topic.name); t != nil {
			do(b, t, func(err error, then func()) {
				if err != nil {
					then = func() { m.refused(err) }
				}
				reply(then)
			})
		}
	}, func() { m.refused(broker.ErrUnknownFate) })
}

func (m *mixedMember) pause() { m.w.after(around(m.w.clients, 300*time.Millisecond), m.step) }

func (m *mixedMember) refused(err error) {
	m.w.note("%s: %v", m.name, err)
	m.reported = false
	switch {
	case isTransient(err), is(err, group.ErrStaleEpoch, group.ErrUnreleasedInstance, group.ErrOvertaken):
	case is(err, group.ErrRebalanceInProgress, group.ErrIllegalGeneration, group.ErrFencedEpoch):
		m.epoch, m.owned = 0, nil
	case is(err, group.ErrUnknownMember, group.ErrFencedInstance):
		m.id, m.epoch, m.owned = "", 0, nil
	default:
		m.w.fail("%s: %v", m.name, err)
	}
	m.pause()
}

// own adopts an assignment.
func (m *mixedMember) own(parts []int32) {
	m.w.note("%s: has %v at %d, classic: %v", m.name, parts, m.epoch, m.classic)
	before := m.owned
	m.owned = map[int32]*tenure{}
	for _, p := range parts {
		m.owned[p] = before[p]
		if m.owned[p] == nil {
			m.owned[p] = &tenure{member: m.name}
		}
	}
	m.reported = maps.Equal(before, m.owned)
}

func (m *mixedMember) heartbeat() {
	if m.id == "" {
		m.id = fmt.Sprint(m.name, "-", m.starts)
	}
	h := &group.Heartbeat{Type: group.Consumer, Group: mixedGroup, Member: m.id, Instance: m.static, Epoch: m.epoch}
	classic, full, owned := m.classic, !m.reported || m.epoch == 0, slices.Sorted(maps.Keys(m.owned))
	m.ask(func(b *broker.Broker, t *shard.Topic, answer func(error, func())) {
		if classic {
			b.Groups.Heartbeat(h.Group, h.Member, h.Instance, h.Epoch, func(err error) { answer(err, m.pause) })
			return
		}
		if full {
			h.RebalanceTimeout, h.Topics, h.Owned = 5000, []string{t.Name}, group.Partitions{}
			for _, p := range owned {
				h.Owned = append(h.Owned, group.Partition{Topic: t.UUID, Number: p})
			}
		}
		b.Groups.GroupHeartbeat(h, func(r group.HeartbeatReply) {
			answer(r.Err, func() {
				m.epoch, m.reported = r.Epoch, true
				if len(r.Assignment) > 0 {
					m.own(r.Assignment[0].Partitions)
				} else if r.Assigned {
					m.own(nil)
				}
				m.pause()
			})
		})
	})
}

func (m *mixedMember) join() {
	subscription := kmsg.ConsumerMemberMetadata{Topics: []string{m.topic.name}}
	j := &group.Join{
		Group: mixedGroup, Member: m.id, Instance: m.static, ClientID: m.name, SessionTimeout: group.MinSessionTimeout, RebalanceTimeout: 5000,
		ProtocolType: "consumer", Protocols: []group.Protocol{{Name: "roundrobin", Metadata: subscription.AppendTo(nil)}},
	}
	m.ask(func(b *broker.Broker, _ *shard.Topic, answer func(error, func())) {
		b.Groups.JoinGroup(j, func(r group.JoinReply) { answer(r.Err, func() { m.sync(&r) }) })
	})
}

func (m *mixedMember) sync(joined *group.JoinReply) {
	m.id = joined.Member
	s := &group.Sync{Group: mixedGroup, Member: m.id, Instance: m.static, Generation: joined.Generation}
	for i, other := range joined.Members {
		a := kmsg.ConsumerMemberAssignment{Topics: []kmsg.ConsumerMemberAssignmentTopic{{Topic: m.topic.name}}}
		for p := int32(i); p < m.topic.partitions; p += int32(len(joined.Members)) {
			a.Topics[0].Partitions = append(a.Topics[0].Partitions, p)
		}
		s.Assignments = append(s.Assignments, group.Assignment{Member: other.Member, Data: a.AppendTo(nil)})
	}
	m.ask(func(b *broker.Broker, _ *shard.Topic, answer func(error, func())) {
		b.Groups.SyncGroup(s, func(r group.SyncReply) {
			answer(r.Err, func() {
				var a kmsg.ConsumerMemberAssignment
				m.epoch = s.Generation
				if a.ReadFrom(r.Assignment) == nil && len(a.Topics) > 0 {
					m.own(a.Topics[0].Partitions)
				}
				m.pause()
			})
		})
	})
}

func (m *mixedMember) leave() {
	m.w.note("%s: leaves", m.name)
	h := &group.Heartbeat{Type: group.Consumer, Group: mixedGroup, Member: m.id, Instance: m.static, Epoch: group.LeaveEpoch}
	if m.static != "" {
		h.Epoch = group.AwayEpoch
	}
	classic := m.classic
	m.epoch, m.owned = 0, nil
	m.ask(func(b *broker.Broker, _ *shard.Topic, answer func(error, func())) {
		if classic {
			b.Groups.LeaveGroup(&group.Leave{Group: mixedGroup, Members: []group.Leaver{{Member: h.Member}}}, func([]error, error) {
				answer(nil, m.restart)
			})
			return
		}
		b.Groups.GroupHeartbeat(h, func(group.HeartbeatReply) { answer(nil, m.restart) })
	})
}

// commit commits an offset for a partition. If the commit is accepted, it checks that no later
// owner of the partition has already committed.
func (m *mixedMember) commit(p int32) {
	own, earlier := m.owned[p], slices.Clone(m.tenures[p])
	successor := own.successor
	c := &group.Commit{Group: mixedGroup, Member: m.id, Instance: m.static, Generation: m.epoch, Retention: -1}
	accepted := func() {
		if successor != "" {
			m.w.fail("group %s: %s still commits for partition %d after %s has", mixedGroup, m.name, p, successor)
		}
		for _, t := range earlier {
			if t != own {
				t.successor = m.name
				m.w.cover.Handovers++
			}
		}
		own.committed = true
		m.tenures[p] = append(slices.DeleteFunc(m.tenures[p], func(t *tenure) bool { return t == own || t.successor != "" }), own)
		m.pause()
	}
	m.ask(func(b *broker.Broker, t *shard.Topic, answer func(error, func())) {
		c.Topics = []group.CommitTopic{{Topic: t.ID, Name: t.Name, Partitions: []group.CommitPartition{{Partition: p, Epoch: -1}}}}
		b.Groups.CommitOffsets(c, func(err error) { answer(err, accepted) })
	})
}
