package console

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/groups"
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
	// busy has the members that have committed within stallTime in a partition that still has lag.
	busy  map[string]bool
	trace *trace // series: time lag (s), lag in records, written/s, handled/s
}

// partTrack is a group's progress on one partition.
type partTrack struct {
	*ops.Position
	// Moved is when the group was last seen to advance, or to have nothing to read.
	Moved time.Time
	// handled is the records per second that the group has read since the last sample.
	handled float32
	trace   *trace // time lag (s); only for a group's first maxParts partitions
}

// Href is the address of the group's page.
func (g *groupTrack) Href() string {
	return address(g.Tenant, "group", "name", g.Name, "stream", g.StreamKey())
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
		if tracks[g.GroupID] = g; g.Unknown {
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
	if q.silent = silent; err != nil {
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
	g := &groupTrack{Group: *now, At: time.Now(), trace: &trace{slow: true}, busy: map[string]bool{}}
	var past map[record.PartitionID]*partTrack
	if old != nil {
		g.Left, g.trace, g.written, g.handled, past = old.Left, old.trace, old.written, old.handled, old.byLog()
	}
	for i := range g.Positions {
		p := &partTrack{Position: &g.Positions[i], Moved: g.At}
		if was := past[p.Log.ID()]; was != nil {
			if p.trace = was.trace; (was.At == p.At || p.NoCommit) && was.Lag > 0 {
				p.Moved = was.Moved
			}
		}
		if !p.NoCommit && p.Lag > 0 && g.At.Sub(p.Moved) < stallTime {
			g.busy[p.Member] = true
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

// status summarizes an object with a severity mark, a label and a reason.
type status struct {
	Mark string // bad, warn, off or none
	Word string
	Why  string
	rank int
}

// Thresholds for a group's status.
const (
	stallTime  = 90 * time.Second // time without a commit while records are waiting
	behindTime = 20 * time.Second
	// pendingTime is how long an entry may be pending. It is the default of the health check lag.
	pendingTime = 5 * time.Minute
)

// stalled returns the partition on which the group has been stalled longest, or nil if it is
// not stalled.
func (g *groupTrack) stalled() (worst *partTrack) {
	for _, p := range g.Parts {
		if g.stalledAt(p) && (worst == nil || p.Moved.Before(worst.Moved)) {
			worst = p
		}
	}
	return worst
}

// stalledAt reports whether records have waited in a partition for stallTime without progress. A partition
// without a commit only waits for its turn while its member works through another backlog.
func (g *groupTrack) stalledAt(p *partTrack) bool {
	if p.Lag == 0 || g.At.Sub(p.Moved) < stallTime || p.Behind < stallTime {
		return false
	}
	return !p.NoCommit || !g.busy[p.Member]
}

// status returns a group's status. It reads the trace, which history.mu guards.
func (g *groupTrack) status() status {
	if g.Unknown {
		return unknownStatus
	}
	if g.MissedRecently(g.At) {
		return status{"bad", "Missed records", count(g.Missed, "record") + " " + g.MissedReason(), -1}
	}
	if g.BacklogDeletedRecently(g.At) {
		return status{"warn", "Backlog deleted", count(g.DeletedBacklog, "record") + " before its first commit", 1}
	}
	return g.progress()
}

// progress is status without regard to missed records.
func (g *groupTrack) progress() status {
	if len(g.Members) == 0 && !g.Rebalancing {
		why := "inactive"
		if !g.Left.IsZero() {
			why = "left " + span(time.Since(g.Left)) + " ago"
		}
		return status{"off", "No members", why, 3}
	}
	if p := g.stalled(); p != nil {
		return status{"bad", "Stalled", "one record for " + span(time.Since(p.Moved)), 0}
	}
	if g.Lag > 0 && !slices.ContainsFunc(g.Parts, func(p *partTrack) bool { return !p.NoCommit }) {
		if g.Behind < behindTime {
			return status{"", "No commit", "it has just started", 3}
		}
		return status{"warn", "No commit", "it has committed nothing", 1}
	}
	if g.Behind < behindTime && g.PendingFor >= pendingTime {
		return status{"warn", "Unacknowledged", "an entry for " + span(g.PendingFor), 1}
	}
	if g.Behind < behindTime {
		return status{"", "Keeping up", "", 4}
	}
	change := g.trend()
	switch {
	case change > 0.05:
		return status{"warn", "Falling behind", fmt.Sprintf("+%.0f s every minute", max(change*60, 1)), 1}
	case g.handled > g.written:
		return status{"", "Catching up", "done in " + span(time.Duration(float32(g.Lag)/(g.handled-g.written))*time.Second), 2}
	}
	return status{"warn", "Behind", "and not catching up", 1}
}

// trend returns the growth of the group's time lag, in seconds per second.
func (g *groupTrack) trend() float32 {
	v := g.trace.values(0)
	if len(v) < 3 {
		return 0
	}
	n := min(len(v)-1, 4)
	return (v[len(v)-1] - v[len(v)-1-n]) / float32(float64(n)*g.trace.every().Seconds())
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

// needing returns two counts for the navigation menu: dead letters, and groups that need
// attention.
func (h *history) needing(q *request) (dead, groups string) {
	var n int64
	for _, t := range h.targets(q) {
		n += t.queue.Counts().Ready
	}
	bad := 0
	for _, g := range h.groupsOf(q) {
		n += g.Archived
		h.mu.Lock()
		v := g.status()
		h.mu.Unlock()
		if v.Mark == "bad" || v.Mark == "warn" {
			bad++
		}
	}
	if n > 0 {
		dead = count(n)
	}
	if bad > 0 {
		groups = count(bad)
	}
	return dead, groups
}
