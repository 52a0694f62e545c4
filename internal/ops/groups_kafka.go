package ops

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/broker/sharegroups"
	"github.com/polylog-mq/polylog/internal/ops/lag"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/group"
)

// kafkaGroups measures the named group, or all groups if name is "".
func (m *Meter) kafkaGroups(ctx context.Context, b *broker.Broker, name string, silent Silent) (all []Group, err error) {
	shares := sync.OnceValues(func() (map[string][]sharegroups.Offset, error) { return sharesByGroup(ctx, b, name) })
	for _, id := range silent.Answering(b) {
		some, err := broker.AwaitValueContext(ctx, func(done func([]broker.GroupSurvey, error)) { b.Groups.SurveyGroups(id, name, done) })
		if err != nil {
			return nil, err
		}
		for i := range some {
			g := kafkaGroup(b, &some[i])
			switch share := some[i].Type == group.Share; {
			case share && len(silent) > 0: // any shard may hold some of its progress
				g.Kind, g.Unknown = Share, true
			case slices.ContainsFunc(g.Positions, func(p Position) bool { return silent.Hides(p.Log) }):
				g.Positions, g.Unknown = nil, true
			case share:
				byGroup, err := shares()
				if err != nil {
					return nil, err
				}
				g.addShares(byGroup[g.Name])
			}
			all = append(all, g)
		}
	}
	if err := setBounds(ctx, b, all); err != nil {
		return nil, err
	}
	for i := range all {
		m.complete(b, &all[i])
	}
	return all, nil
}

// setBounds sets Start and End in the groups' positions, and the progress of those that are committed offsets.
func setBounds(ctx context.Context, b *broker.Broker, groups []Group) error {
	var parts []*shard.Partition
	for i := range groups {
		for _, p := range groups[i].Positions {
			parts = append(parts, p.Log)
		}
	}
	if err := b.RenewBounds(ctx, parts, shard.Recent); err != nil {
		return err
	}
	for i := range groups {
		for j := range groups[i].Positions {
			p := &groups[i].Positions[j]
			bounds, _ := p.Log.LastBounds()
			p.Start, p.End = int64(bounds.Start), int64(bounds.High)
			if groups[i].Kind == Kafka {
				p.facts.Start, p.facts.End = p.Start, p.End
				if err := p.measure(ctx, b); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// measure computes the progress of a committed offset whose bounds are known.
func (p *Position) measure(ctx context.Context, b *broker.Broker) error {
	if p.facts.Progress().BelowStart {
		end, err := broker.AwaitValueContext(ctx, func(done func(record.Offset, error)) {
			b.Groups.RemovedEnd(p.Log, record.Offset(p.Start), done)
		})
		if err != nil {
			return err
		}
		p.facts.Gaps = max(p.Start-int64(end), 0)
	}
	p.SetProgress(p.facts)
	return nil
}

func kafkaGroup(b *broker.Broker, s *broker.GroupSurvey) Group {
	g := Group{
		GroupID: GroupID{Tenant: metadata.DefaultTenant, Name: s.Group}, Kind: Kafka, Leader: b.Groups.CoordinatorOf(s.Group),
		Rebalancing: s.Phase != group.Stable && s.Phase != group.Empty, Type: s.Type.String(), Cause: s.Cause, Generation: s.Generation,
	}
	read := positionSet{b: b, index: map[*shard.Partition]int{}}
	topics := map[string]lag.Topic{}
	for _, o := range s.Offsets {
		if p := read.ofID(o.Topic, o.Name, o.Partition); p != nil && o.Offset >= 0 {
			p.facts.Committed, topics[o.Name] = int64(o.Offset), lag.Topic{Committed: true}
		}
	}
	for _, t := range s.Tracked {
		if read.ofID(t.Topic, t.Name, 0) != nil {
			topics[t.Name] = lag.Topic{Committed: topics[t.Name].Committed, Tracked: true, Left: t.Left, Partitions: t.Partitions}
		}
	}
	for name, facts := range topics {
		facts.SetGroup(s.ProtocolType, s.Phase.String())
		read.setTopic(name, facts)
	}
	for _, m := range s.Missed {
		if p := read.ofID(m.Topic, m.Name, m.Partition); p != nil {
			p.facts.Tracked, p.facts.Counted, p.facts.CountedTo, p.MissedAt = true, m.Count, int64(m.CountedTo), TimeOf(m.At)
			p.facts.Backlog, p.facts.DeletedBacklog = m.Backlog, m.DeletedBacklog
		}
	}
	for _, m := range s.Members {
		x := Member{ID: m.Member, Client: cmp.Or(m.Instance, m.ClientID, m.Member), Host: strings.TrimPrefix(m.ClientHost, "/")}
		for _, t := range assigned(m.Assignment) {
			for _, n := range t.Partitions {
				x.Parts = append(x.Parts, partName(t.Topic, n))
				if p := read.of(t.Topic, n); p != nil && s.Type != group.Share { // see addShares
					p.Member, p.MemberID, p.facts.Assigned = x.Client, x.ID, true
				}
			}
		}
		g.Members = append(g.Members, x)
	}
	g.Positions = slices.DeleteFunc(read.all, func(p Position) bool { return !p.facts.Read() })
	return g
}

// positionSet collects a consumer group's positions.
type positionSet struct {
	b     *broker.Broker
	all   []Position
	index map[*shard.Partition]int
}

// of returns the position in a partition, which is valid until the next call, or nil if the partition does not exist.
func (s *positionSet) of(topic string, number int32) *Position {
	t := s.b.Metadata.Topic(topic)
	if t == nil || number < 0 || int(number) >= len(t.Partitions) {
		return nil
	}
	log := t.Partitions[number]
	i, known := s.index[log]
	if !known {
		i, s.index[log] = len(s.all), len(s.all)
		s.all = append(s.all, Position{Topic: topic, Number: number, Log: log, facts: lag.Partition{Committed: lag.NoCommit, Number: number}})
	}
	return &s.all[i]
}

// setTopic gives the facts about a topic to all of its partitions.
func (s *positionSet) setTopic(topic string, facts lag.Topic) {
	for number := int32(0); ; number++ {
		p := s.of(topic, number)
		if p == nil {
			return
		}
		p.facts.Topic = facts
	}
}

// ofID is like of, but also returns nil if the name now belongs to another topic.
func (s *positionSet) ofID(id record.TopicID, topic string, number int32) *Position {
	if t := s.b.Metadata.Topic(topic); t == nil || t.ID != id {
		return nil
	}
	return s.of(topic, number)
}

// sharesByGroup reads the progress of the named share group, or of all share groups if name is
// "". Progress is stored with the partitions, so querying each group in turn would visit every
// shard once per group.
func sharesByGroup(ctx context.Context, b *broker.Broker, name string) (map[string][]sharegroups.Offset, error) {
	all, err := broker.AwaitValueContext(ctx, func(done func([]sharegroups.Offset, error)) { b.ShareGroups.SurveyShares(name, done) })
	byGroup := map[string][]sharegroups.Offset{}
	for _, s := range all {
		byGroup[s.Group] = append(byGroup[s.Group], s)
	}
	return byGroup, err
}

// addShares marks g as a share group and adds a position for each of its partitions.
func (g *Group) addShares(shares []sharegroups.Offset) {
	g.Kind = Share
	for _, s := range shares {
		log := s.Partition
		g.Archived += s.Archived
		g.Positions = append(g.Positions, Position{
			Topic: s.Topic.Name, Number: log.Number(), Log: log, At: int64(s.Start), Lag: s.Lag, Pending: s.Locked,
		})
	}
}

// assigned returns the partitions in a consumer's assignment. It returns nil if the assignment
// belongs to another group protocol, such as Kafka Connect's.
func assigned(assignment []byte) []kmsg.ConsumerMemberAssignmentTopic {
	a := kmsg.NewConsumerMemberAssignment()
	if a.ReadFrom(assignment) != nil {
		return nil
	}
	return a.Topics
}
