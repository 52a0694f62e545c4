package console

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/groups"
	"github.com/polylog-mq/polylog/internal/ops/health"
	"github.com/polylog-mq/polylog/internal/record"
)

// groupTrack is a group's latest sample and its history. It is immutable once published, except
// for the traces, which history.mu guards.
type groupTrack struct {
	ops.Group
	Parts   []*partTrack // one for each element of Group.Positions
	At      time.Time
	Left    time.Time // when the last member left; zero if no sample saw it leave
	handled float32   // records/s
	written float32
	trace   *trace // series: time lag (s), lag in records, written/s, handled/s
}

// partTrack is a group's progress on one partition.
type partTrack struct {
	*ops.Position
	// handled is the records per second that the group has read since the last sample.
	handled float32
	trace   *trace // time lag (s); only for a group's first maxParts partitions
}

// Href is the address of the group's page.
func (g *groupTrack) Href() string {
	return address(g.Tenant, "group", "name", g.Name, "stream", g.StreamKey())
}

// object names the group in findings.
func (g *groupTrack) object() health.Object {
	return health.Object{Kind: health.Group, Vhost: g.Tenant, Name: g.Name, Stream: g.Stream}
}

// streamKey returns the key of a stream that has a Redis group, or "" for other objects. A finding does not say in
// which of the stream's partitions the group exists.
func (h *history) streamKey(o health.Object) string {
	if o.Stream == "" {
		return ""
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	var worst *groupTrack
	for _, g := range h.groups {
		if g.object() == o && (worst == nil || cmp.Or(cmp.Compare(g.Behind, worst.Behind), cmp.Compare(worst.Partition, g.Partition)) > 0) {
			worst = g
		}
	}
	if worst == nil {
		return o.Stream
	}
	return worst.StreamKey()
}

// sampleGroups measures all groups and adds a point to their graphs.
func (h *history) sampleGroups(ctx context.Context, silent ops.Silent) {
	measured, err := h.survey.Groups(ctx, silent)
	if err != nil {
		return // retried at the next sample
	}
	if len(measured) > maxGroups { // keep the groups that are furthest behind
		slices.SortStableFunc(measured, func(a, b ops.Group) int { return cmp.Compare(b.Behind, a.Behind) })
		measured = measured[:maxGroups]
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	tracks := make(map[ops.GroupID]*groupTrack, len(measured))
	for i := range measured {
		old := h.groups[measured[i].GroupID]
		g := newGroupTrack(&measured[i], old)
		tracks[g.GroupID] = g
		if g.Unknown {
			continue
		}
		g.speeds(old)
		h.noteMembers(old, g)
		g.trace.add(float32(g.Behind.Seconds()), float32(g.Lag), g.written, g.handled)
		for _, p := range g.Parts[:min(len(g.Parts), maxParts)] {
			if p.trace == nil {
				p.trace = &trace{slow: true}
			}
			p.trace.add(float32(p.Behind.Seconds()))
		}
	}
	h.groups = tracks
}

// group measures the group that a request names.
func (q *request) group() (*groupTrack, error) {
	ctx, cancel := context.WithTimeout(q.Context(), actionTime)
	defer cancel()
	now, err := groups.For(q.ops).Group(ctx, q.groupRef())
	if err != nil {
		return nil, err
	}
	h := q.c.history
	h.mu.Lock()
	defer h.mu.Unlock()
	return newGroupTrack(now, h.groups[now.GroupID]), nil
}

// currentGroups measures the groups that the user may see. If that fails, as in an outage, it
// returns the latest sample.
func (q *request) currentGroups() (all []*groupTrack) {
	ctx, cancel := context.WithTimeout(q.Context(), actionTime)
	defer cancel()
	h := q.c.history
	measured, silent, err := q.ops.MeasureGroups(ctx)
	q.silent = silent
	if err != nil {
		return h.groupsOf(q)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for i := range measured {
		if g := &measured[i]; q.sees || q.mayUseGroup(g.Name, g.Stream) == nil {
			all = append(all, newGroupTrack(g, h.groups[g.GroupID]))
		}
	}
	return all
}

// shownTo returns the part of a sampled group that the user may see. The graphs still
// cover the whole group. It does not change g.
func (g *groupTrack) shownTo(q *request) *groupTrack {
	if q.sees {
		return g
	}
	shown := *g
	shown.Group = q.ops.VisiblePart(&g.Group)
	shown.Parts = slices.DeleteFunc(slices.Clone(g.Parts), func(p *partTrack) bool { return g.Kind != ops.Redis && q.mayLook(p.Topic) != nil })
	return &shown
}

// newGroupTrack combines a measurement with the group's previous state, which may be nil.
func newGroupTrack(now *ops.Group, old *groupTrack) *groupTrack {
	g := &groupTrack{Group: *now, At: time.Now(), trace: &trace{slow: true}}
	var past map[record.PartitionID]*partTrack
	if old != nil {
		g.Left, g.trace, g.written, g.handled, past = old.Left, old.trace, old.written, old.handled, old.byLog()
	}
	for i := range g.Positions {
		p := &partTrack{Position: &g.Positions[i]}
		if was := past[p.Log.ID()]; was != nil {
			p.trace = was.trace
		}
		g.Parts = append(g.Parts, p)
	}
	return g
}

func (g *groupTrack) byLog() map[record.PartitionID]*partTrack {
	parts := make(map[record.PartitionID]*partTrack, len(g.Parts))
	for _, p := range g.Parts {
		parts[p.Log.ID()] = p
	}
	return parts
}

// speeds computes how fast the group's partitions are written and read, in records/s.
func (g *groupTrack) speeds(old *groupTrack) {
	if old == nil {
		return
	}
	g.written, g.handled = 0, 0
	seconds, past := float32(g.At.Sub(old.At).Seconds()), old.byLog()
	for _, p := range g.Parts {
		if was := past[p.Log.ID()]; was != nil {
			g.written += float32(max(p.End-was.End, 0)) / seconds
			if !p.NoCommit { // otherwise retention has moved it
				p.handled = float32(max(p.At-was.At, 0)) / seconds
				g.handled += p.handled
			}
		}
	}
}

// noteMembers records an event if the group rebalanced, and records the time if its last member
// left.
func (h *history) noteMembers(old, g *groupTrack) {
	if old == nil {
		return
	}
	if len(g.Members) == 0 && len(old.Members) > 0 {
		g.Left = g.At
	}
	if g.Cause != old.Cause && g.Cause.At != 0 {
		h.noteLocked(g.rebalance())
	}
}

// rebalance returns an event for the group's last rebalance.
func (g *groupTrack) rebalance() event {
	return event{At: time.UnixMilli(int64(g.Cause.At)), Text: g.Name + " rebalanced: " + g.Cause.String(), vhost: g.Tenant, group: g.GroupID}
}

// groupsOf returns the groups of the request's vhost that its user may see, in no order.
func (h *history) groupsOf(q *request) []*groupTrack {
	h.mu.Lock()
	defer h.mu.Unlock()
	var all []*groupTrack
	for _, g := range h.groups {
		if g.Tenant == q.vhost && (q.sees || q.mayUseGroup(g.Name, g.Stream) == nil && q.ops.MayDescribeGroup(&g.Group)) {
			all = append(all, g.shownTo(q))
		}
	}
	return all
}
