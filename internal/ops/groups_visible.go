package ops

import (
	"context"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/dynamic"
)

// GroupRef names a group in a request.
type GroupRef struct {
	Name string
	// Stream is the key of a Redis group's stream, and "" for the other kinds.
	Stream string
}

// MeasureGroups returns the VisiblePart of each group that the principal may describe, and the silent
// shards whose groups are missing.
func (o *Operator) MeasureGroups(ctx context.Context) (all []Group, silent Silent, err error) {
	silent = RefreshShards(ctx, o.broker)
	measured, err := o.node.Meter().Groups(ctx, o.broker, silent)
	for i := range measured {
		if g := &measured[i]; o.MayDescribeGroup(g) {
			all = append(all, o.VisiblePart(g))
		}
	}
	return all, silent, err
}

// MayDescribeGroup reports whether lists and descriptions may show a group to the principal.
func (o *Operator) MayDescribeGroup(g *Group) bool {
	return g.Tenant == o.Tenant && (g.Kind != Redis || o.Authorize(access.Describe, access.Topic, g.Stream) == nil) &&
		o.AuthorizeGroup(access.Describe, GroupRef{Name: g.Name, Stream: g.Stream}) == nil
}

// VisiblePart returns a group without the topics that the principal may not describe, as Kafka's
// OffsetFetch omits them. Lag and pending records count only the other topics. It does not
// change g.
func (o *Operator) VisiblePart(g *Group) Group {
	shown := *g
	if g.Kind == Redis { // a Redis group is visible only with its stream
		return shown
	}
	known := map[string]bool{}
	hidden := func(topic string) bool {
		if _, ok := known[topic]; !ok {
			known[topic] = o.Authorize(access.Describe, access.Topic, topic) != nil
		}
		return known[topic]
	}
	shown.Positions = slices.DeleteFunc(slices.Clone(g.Positions), func(p Position) bool { return hidden(p.Topic) })
	shown.SumPositions()
	shown.Members = slices.Clone(g.Members)
	for i, m := range g.Members {
		shown.Members[i].Parts = slices.DeleteFunc(slices.Clone(m.Parts), func(part string) bool {
			return hidden(part[:max(strings.LastIndexByte(part, '/'), 0)])
		})
	}
	return shown
}

// AuthorizeGroup checks a permission on a group. Permission on a stream covers its Redis groups, so
// only a deny rule applies to those.
func (o *Operator) AuthorizeGroup(a access.Action, ref GroupRef) error {
	if ref.Stream == "" {
		return o.Authorize(a, access.Group, ref.Name)
	}
	r := access.Resource{Type: access.Group, Name: ref.Name, Naming: access.RedisKey}
	if o.Tenant != metadata.DefaultTenant {
		r.Tenant = o.Tenant
	}
	if o.RequireAdministrator() != nil && o.broker.Metadata.Denies(o.Who, a, r) {
		return Errorf(Denied, "a rule denies %s the right to %s the group '%s'", o.Who, a, ref.Name)
	}
	return nil
}

// DescribeGroup returns a measured group in the form of the API.
func (o *Operator) DescribeGroup(g *Group) apitypes.Group {
	d := apitypes.Group{
		Name: g.Name, Kind: string(g.Kind), Stream: g.StreamKey(), State: "Stable", Lag: g.Lag, LagSeconds: g.Behind.Seconds(),
		Missed: g.Missed, DeletedBacklog: g.DeletedBacklog, Pending: g.Pending, PendingSeconds: g.PendingFor.Seconds(), DeadLetters: g.Archived,
		LagCompacted: g.Compacted, Members: []apitypes.GroupMember{}, Partitions: []apitypes.GroupPartition{},
	}
	if g.Rebalancing {
		d.State = "Rebalancing"
	} else if len(g.Members) == 0 {
		d.State = "Empty"
	}
	for _, m := range g.Members {
		d.Members = append(d.Members, apitypes.GroupMember{ID: m.ID, Client: m.Client, Host: m.Host, Pending: m.Pending, LastSeen: m.Seen.UTC()})
	}
	for _, p := range g.Positions {
		d.Partitions = append(d.Partitions, apitypes.GroupPartition{
			Topic:      p.Topic,
			Partition:  p.Number,
			Committed:  p.Committed(),
			End:        p.End,
			Lag:        p.Lag,
			LagSeconds: p.Behind.Seconds(),
			Missed:     p.Missed,
			Client:     p.Member,
		})
	}
	d.SettingsHidden = g.Kind != Redis && !o.MaySeeSettings(access.Group, g.Name)
	if g.Kind != Redis && !d.SettingsHidden {
		d.Settings = map[string]string{}
		for _, s := range o.broker.Metadata.DynamicSettings().Of(dynamic.Resource{Level: dynamic.Group, Name: g.Name}) {
			d.Settings[s.Name] = s.Value
		}
	}
	return d
}
