package healthcollector

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/connect"
	"github.com/polylog-mq/polylog/internal/bridge/connect/rest"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/health"
	"github.com/polylog-mq/polylog/internal/record"
)

// measureGroups returns all groups. It fails while a shard is silent.
func (c *round) measureGroups(ctx context.Context) ([]ops.Group, error) {
	if err := c.silent().Err(); err != nil {
		return nil, err
	}
	return c.node.Meter().Groups(ctx, c.broker, nil)
}

// groups returns the groups that the request selects.
func (c *round) groups() ([]ops.Group, error) {
	all, err := c.allGroups()
	if c.Name == "" {
		return all, err
	}
	return slices.DeleteFunc(slices.Clone(all), func(g ops.Group) bool { return g.Name != c.Name }), err
}

func groupObject(id ops.GroupID) health.Object {
	return health.Object{Kind: health.Group, Vhost: id.Tenant, Name: id.Name, Stream: id.Stream}
}

func shareObject(name string) health.Object {
	return groupObject(ops.GroupID{Tenant: metadata.DefaultTenant, Name: name})
}

func observeLag(ctx context.Context, c *round) (string, error) {
	groups, err := c.groups()
	if err != nil {
		return "", fmt.Errorf("the lag is unknown: %w", err)
	}
	if c.Name != "" && len(groups) == 0 {
		return "", notFoundf("there is no group %q", c.Name)
	}
	sinks := c.sinksByGroup()
	for i := range groups {
		g := &groups[i]
		var written map[*shard.Partition]connect.SinkPosition
		if x := sinks[g.Name]; x != nil && g.Kind == ops.Kafka && g.Lag > 0 {
			written = c.sinkPartitions(ctx, x)
		}
		for j := range g.Positions {
			if g.Positions[j].Unassigned() { // see unassignedPartitions
				continue
			}
			r := c.groupReader(g, &g.Positions[j])
			if p, isSink := written[g.Positions[j].Log]; isSink {
				r.Sink = sinks[g.Name].Name()
				if sinks[g.Name].State() == rest.Running {
					r.Consumers = 1
					allowBatching(&r, p)
				}
			}
			c.Readers = append(c.Readers, r)
		}
	}
	if c.MaxLag != nil && !c.Wants("flows") { // a script that gives a limit asks about all of a group's lag
		c.unassignedPartitions("lag")
	}
	if c.MaxLag != nil {
		return fmt.Sprintf("no group is %s behind", *c.MaxLag), nil
	}
	return "no group is behind", nil
}

func (c *round) groupReader(g *ops.Group, p *ops.Position) health.Reader {
	r := health.Reader{
		Object: groupObject(g.GroupID), Topic: p.Topic, Partition: p.Number, Log: watchedLog(p.Log), Client: p.Member, Member: p.MemberID,
		Waiting: p.Lag, Passed: max(p.At, p.Start), Progress: p.Committed(), NoCommit: p.NoCommit, Found: p.Found(),
	}
	switch {
	case g.Kind == ops.Redis: // its consumers stay listed after they have gone, and a trim moves its position
		r.InFlight, r.PendingFor, r.Client, r.Progress = p.Pending, g.PendingFor, g.PendingOwner, p.At-p.Missed-p.Pending
		for _, m := range g.Members {
			if m.Seen.After(r.LastSeen) {
				r.LastSeen = m.Seen
			}
		}
	case g.Kind == ops.Share || g.Rebalancing || p.Member != "":
		r.Consumers = int64(len(g.Members))
	}
	r.Commits = g.Kind == ops.Kafka
	if r.Commits && len(g.Members) == 0 {
		r.EmptyGeneration = g.Generation
	}
	r.Deliveries = r.Progress // consumers that assign partitions to themselves show only by their commits
	if r.Waiting == 0 {
		return r
	}
	due, age, err := r.Passed, p.Behind, p.AgeError
	if r.Found > 0 && slices.ContainsFunc(g.Positions, func(p ops.Position) bool { return !p.NoCommit }) {
		due += r.Found
		if r.Found < r.Waiting && err == nil {
			r.AgeAfterFound, err = c.node.Meter().Age(c.broker.QueueOf(p.Log), record.Offset(due))
		}
	}
	setAge(&r, age, err)
	if r.Waiting == 0 {
		r.Found = 0
	} else {
		c.findTransaction(&r, p.Log, due)
	}
	return r
}

// groupLosses adds what retention and trims have taken from a consumer group or Redis group.
func (c *round) groupLosses(g *ops.Group) {
	o := groupObject(g.GroupID)
	if g.PendingTrimmed { // within the limit, its consumer may still acknowledge it
		x := condition(health.MessagesLost, o, "%q has lost the oldest of its %d pending entries (trimmed before acknowledgement)",
			g.GroupID, g.Pending)
		x.Cause, x.Amount = health.PendingTrimmed, 1
		c.Delays = append(c.Delays, health.Delay{Condition: x, For: g.PendingFor})
	}
	if g.Missed > 0 {
		l := c.addLoss(health.MessagesLost, o, g.Missed, "%q has missed %d (%s)", g.GroupID, g.Missed, g.MissedReason())
		l.Cause = health.Retention
		for i := range g.Positions {
			if p := &g.Positions[i]; p.Missed > 0 {
				l.Ongoing = l.Ongoing || p.BelowStart
				if p.MissedAt.After(l.At) {
					l.At = p.MissedAt
				}
				if len(l.Evidence) == 0 {
					l.Evidence = []health.Fact{{Name: "partition", Value: p.Name(), Topic: p.Topic}}
				}
			}
		}
	} else if g.DeletedBacklog > 0 && !slices.ContainsFunc(g.Positions, func(p ops.Position) bool { return !p.NoCommit }) {
		const text = "%q has missed %d unless it starts at the end (deleted before its first commit)"
		c.addLoss(health.BacklogDeleted, o, g.DeletedBacklog, text, g.GroupID, g.DeletedBacklog).Ongoing = true
	}
}

// unassignedPartitions adds the groups that assign their own partitions, and leave records in added ones. It reports
// whether the request selects any group. If the groups are unknown, the check lag says so.
func (c *round) unassignedPartitions(check string) (found bool) {
	groups, _ := c.groups()
	for i := range groups {
		g := &groups[i]
		var oldest *ops.Position
		var waiting int64
		for j := range g.Positions {
			if p := &g.Positions[j]; p.Unassigned() && p.Behind > 0 {
				waiting += p.Lag
				if oldest == nil || p.Behind > oldest.Behind {
					oldest = p
				}
			}
		}
		if oldest == nil || c.sinksByGroup()[g.Name] != nil { // a sink has findings of its own
			continue
		}
		x := condition(health.ReaderBehind, groupObject(g.GroupID), "%q is %s behind (lag %d) in added partitions, where it has never committed",
			g.GroupID, oldest.Behind.Round(time.Second), waiting)
		x.Cause, x.Check, x.Amount = health.Unassigned, check, int64(oldest.Behind)
		x.Evidence = []health.Fact{{Name: "partition", Value: oldest.Name(), Topic: oldest.Topic}}
		c.Delays = append(c.Delays, health.Delay{Condition: x, For: oldest.Behind})
	}
	return len(groups) > 0
}
