package ops

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops/health"
	"github.com/polylog-mq/polylog/internal/ops/lag"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/group"
)

// Kind is the type of a group, which determines its semantics.
type Kind string

// The kinds of groups.
const (
	Kafka Kind = "kafka" // a consumer group, by either rebalance protocol
	Share Kind = "share" // Kafka's share group
	Redis Kind = "redis" // a Redis consumer group, which reads one stream
)

// GroupID names a group.
type GroupID struct {
	Tenant, Name string
	// Stream is the stream that a Redis group belongs to, "" for other kinds.
	Stream string
	// Partition is the partition of Stream that a Redis group reads.
	Partition int32
}

// StreamKey returns the Redis key of a Redis group's stream, and "" for other kinds.
func (id GroupID) StreamKey() string {
	if id.Partition > 0 {
		return fmt.Sprintf("%s:{%d}", id.Stream, id.Partition)
	}
	return id.Stream
}

// String returns the group's display name, without its tenant.
func (id GroupID) String() string {
	if id.Stream != "" {
		return id.Name + " on " + id.StreamKey()
	}
	return id.Name
}

// Group is a group of consumers at one moment.
type Group struct {
	GroupID
	Kind Kind
	// Leader is the node that coordinates the group, or 0 while there is no coordinator.
	Leader      record.NodeID
	Rebalancing bool
	// Type is Kafka's name for the group's protocol. Cause is the reason for the last
	// rebalance, and Generation increases with each rebalance. All are zero for a Redis group.
	Type       string
	Cause      group.Cause
	Generation int32
	Members    []Member   // sorted by client
	Positions  []Position // sorted by topic and number
	// Lag, Pending, Missed and DeletedBacklog are sums over Positions, and Behind is the maximum.
	Lag, Pending, Missed, DeletedBacklog int64
	Behind                               time.Duration
	// PendingFor is how long the oldest pending entry of a Redis group has waited for its acknowledgement.
	PendingFor time.Duration
	// PendingOwner is the consumer that holds that entry, or "".
	PendingOwner string
	// PendingTrimmed is set if a trim has removed that entry from the stream.
	PendingTrimmed bool
	// Compacted is set if the lag of a Redis group may include records that compaction has removed. Only a read of
	// the whole backlog could tell.
	Compacted bool
	// Archived is the number of records that a share group has archived and that can be
	// redriven.
	Archived int64
	// Unknown is set if a silent shard hides some of the group's progress. It then has no Positions.
	Unknown bool
}

// Member is a consumer of a group.
type Member struct {
	ID, Client, Host string
	// Parts are the partitions assigned to the member, each as topic/number.
	Parts []string
	// Pending is the number of records that the member has not acknowledged, and Seen is its
	// last activity. Both are set only for Redis groups.
	Pending int
	Seen    time.Time
}

// Position is how far a group has read a partition.
type Position struct {
	Topic  string
	Number int32
	Log    *shard.Partition
	// Start is the log start offset, At the group's next offset, and End the next offset to be
	// written.
	Start, At, End int64
	// NoCommit is set if the group has committed no offset. At is then the log start offset.
	NoCommit bool
	// Missed counts the records that were deleted before the group committed or read them. BelowStart is
	// set while the group has not moved past them, and MissedAt is when it last did, or zero.
	Missed     int64
	BelowStart bool
	MissedAt   time.Time
	// DeletedBacklog is as in lag.Progress.
	DeletedBacklog int64
	// Lag is the number of waiting records, and Behind is the age of the oldest one.
	Lag    int64
	Behind time.Duration
	// AgeError says why Behind is unknown. Without it, Behind is 0 only if no waiting offset has a record.
	AgeError error
	// Pending is the number of records that were delivered and not acknowledged.
	Pending int64
	// Member is the client that the partition is assigned to, "" if none. MemberID is its id in the group.
	Member, MemberID string

	// facts holds what the shard of a consumer group or Redis group knows, until measure has completed it.
	facts lag.Partition
}

// Name returns topic/number.
func (p *Position) Name() string { return partName(p.Topic, p.Number) }

// Found returns how many waiting records of a partition without a commit were there before the group. It is 0 once a
// commit has shown that the group reads such records.
func (p *Position) Found() int64 {
	if !p.NoCommit || !p.facts.Tracked {
		return 0
	}
	return min(max(p.facts.CountedTo-p.At, 0), p.Lag)
}

// Unassigned is lag.Partition.Unassigned.
func (p *Position) Unassigned() bool { return p.facts.Unassigned() }

// Reads reports whether the group has a position in a topic or stream.
func (g *Group) Reads(t *shard.Topic) bool {
	return slices.ContainsFunc(g.Positions, func(p Position) bool { return slices.Contains(t.Partitions, p.Log) })
}

// Committed returns At, or lag.NoCommit.
func (p *Position) Committed() int64 {
	if p.NoCommit {
		return lag.NoCommit
	}
	return p.At
}

// SetProgress computes the position's numbers, except Behind.
func (p *Position) SetProgress(facts lag.Partition) {
	at := facts.Progress()
	p.Start, p.At, p.End, p.NoCommit = facts.Start, facts.Committed, facts.End, facts.Committed < 0
	p.Lag, p.Missed, p.BelowStart, p.DeletedBacklog = at.Lag, at.Missed, at.BelowStart, at.DeletedBacklog
	if p.NoCommit {
		p.At = at.Next
	}
}

// TimeOf converts a log time, and returns the zero time for 0.
func TimeOf(at record.LogTime) time.Time {
	if at == 0 {
		return time.Time{}
	}
	return time.UnixMilli(int64(at))
}

// BacklogDeletedRecently reports whether there is a DeletedBacklog, and the first commit is still due or lies
// within health.LossTime.
func (p *Position) BacklogDeletedRecently(now time.Time) bool {
	return p.DeletedBacklog > 0 && (p.NoCommit || now.Sub(p.MissedAt) < health.LossTime)
}

// MissedReason says what Missed counts. For a consumer group it is an estimate of the loss, because a
// consumer may have fetched the records.
func (g *Group) MissedReason() string {
	if g.Kind == Kafka {
		return "deleted before commit"
	}
	if g.Kind == Redis {
		return "deleted before acknowledgement"
	}
	return "deleted before delivery"
}

func partName(topic string, number int32) string { return topic + "/" + strconv.Itoa(int(number)) }

// Groups measures all groups of all kinds, sorted by tenant and name. The result lacks the groups
// that are stored in silent shards.
func (m *Meter) Groups(ctx context.Context, b *broker.Broker, silent Silent) ([]Group, error) {
	all, err := m.kafkaGroups(ctx, b, "", silent)
	if err != nil {
		return nil, fmt.Errorf("reading consumer groups: %w", err)
	}
	streams, err := silent.PartitionsWithGroups(ctx, b)
	if err != nil {
		return nil, fmt.Errorf("reading the groups of streams: %w", err)
	}
	for _, p := range streams {
		some, err := m.RedisGroups(ctx, b, p)
		if err != nil {
			return nil, fmt.Errorf("reading the groups of streams: %w", err)
		}
		all = append(all, some...)
	}
	slices.SortFunc(all, func(a, b Group) int {
		return cmp.Or(cmp.Compare(a.Tenant, b.Tenant), cmp.Compare(a.Name, b.Name),
			cmp.Compare(a.Stream, b.Stream), cmp.Compare(a.Partition, b.Partition))
	})
	return all, nil
}

// Group measures one group; found is false if it does not exist. It fails if a silent shard may hide
// the group or some of its progress.
func (m *Meter) Group(ctx context.Context, b *broker.Broker, id GroupID, silent Silent) (g Group, found bool, err error) {
	var some []Group
	if id.Stream == "" {
		some, err = m.kafkaGroups(ctx, b, id.Name, silent)
		if err == nil && (len(some) == 0 || some[0].Unknown) {
			return g, false, silent.Err()
		}
	} else if t := b.Metadata.TopicOf(id.Tenant, id.Stream); t != nil && int(id.Partition) < len(t.Partitions) {
		if silent.Hides(t.Partitions[id.Partition]) {
			return g, false, silent.Of(t.Partitions[id.Partition]).Err()
		}
		some, err = m.RedisGroups(ctx, b, t.Partitions[id.Partition])
	}
	if i := slices.IndexFunc(some, func(g Group) bool { return g.GroupID == id }); i >= 0 {
		return some[i], true, nil
	}
	return g, false, err
}

// complete computes the time lag of a group's positions, sums the positions, and sorts the
// group's lists.
func (m *Meter) complete(b *broker.Broker, g *Group) {
	for i := range g.Positions {
		p := &g.Positions[i]
		if p.Lag > 0 {
			p.Behind, p.AgeError = m.Age(b.QueueOf(p.Log), record.Offset(max(p.At, p.Start)))
		}
	}
	g.SumPositions()
	g.SortPositions()
	slices.SortFunc(g.Members, func(a, b Member) int { return cmp.Or(cmp.Compare(a.Client, b.Client), cmp.Compare(a.ID, b.ID)) })
}

// SortPositions restores the order of Positions.
func (g *Group) SortPositions() {
	slices.SortFunc(g.Positions, func(a, b Position) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Number, b.Number))
	})
}

// SumPositions computes the group's totals.
func (g *Group) SumPositions() {
	g.Lag, g.Pending, g.Missed, g.DeletedBacklog, g.Behind = 0, 0, 0, 0, 0
	for i := range g.Positions {
		p := &g.Positions[i]
		g.Lag, g.Pending, g.Missed, g.Behind = g.Lag+p.Lag, g.Pending+p.Pending, g.Missed+p.Missed, max(g.Behind, p.Behind)
		g.DeletedBacklog += p.DeletedBacklog
	}
}
