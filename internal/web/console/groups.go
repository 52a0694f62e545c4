package console

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/groups"
	"github.com/polylog-mq/polylog/internal/ops/health"
)

// groupRow is a line of the list of groups.
type groupRow struct {
	Name, Href string
	Kind       ops.Kind
	Verdict    status
	Behind     time.Duration
	Lag        int64
	Unknown    bool
	Members    int
	Reads      string
	Spark      string
}

func groupsView(q *request) (*view, error) {
	var all []*groupRow
	for _, g := range q.currentGroups() {
		all = append(all, q.groupRow(g))
	}
	if err := q.confirmEmpty(len(all) == 0); err != nil {
		return nil, err
	}
	p := arrange(q, all, columns[*groupRow]{
		"group": func(a, b *groupRow) int { return compareNames(a.Name, b.Name) },
		"verdict": func(a, b *groupRow) int {
			return cmp.Or(cmp.Compare(a.Verdict.rank, b.Verdict.rank), cmp.Compare(b.Behind, a.Behind), compareNames(a.Name, b.Name))
		},
		"behind":  func(a, b *groupRow) int { return cmp.Compare(a.Behind, b.Behind) },
		"lag":     func(a, b *groupRow) int { return cmp.Compare(a.Lag, b.Lag) },
		"members": func(a, b *groupRow) int { return cmp.Compare(a.Members, b.Members) },
	}, "verdict", func(r *groupRow) string { return r.Name + " " + string(r.Kind) + " " + r.Verdict.Word + " " + r.Reads })
	return &view{page: "groups", Title: "Groups", Data: p}, nil
}

// groupRow describes a group on one line.
func (q *request) groupRow(g *groupTrack) *groupRow {
	state := status{Word: "OK", rank: 2}
	if g.Unknown {
		state = unknownStatus
	} else if len(g.Members) == 0 && !g.Rebalancing {
		state = status{Mark: "off", Word: "No members", rank: 1}
	}
	state = q.statusOf(g.object(), state)
	q.c.history.mu.Lock()
	defer q.c.history.mu.Unlock()
	topics := g.topics()
	reads := strings.Join(topics, ", ")
	if len(topics) > 2 {
		reads = count(len(topics), "topic")
	}
	return &groupRow{
		Name: g.Name, Href: g.Href(), Kind: g.Kind, Unknown: g.Unknown,
		Verdict: state, Behind: g.Behind, Lag: g.Lag, Members: len(g.Members), Reads: reads, Spark: g.trace.spark(0),
	}
}

// groupPage is one group.
type groupPage struct {
	*groupTrack
	Findings      findingList
	Headline, Why string
	Behind, Speed *chart
	Changes       []event
	Parts         []*partTrack
	Stuck         *partTrack
	Seek          *seekPlan
	Topics        []string
	Described     apitypes.Group // for the settings
	// PendingEntries holds the oldest pending entries of a Redis group.
	PendingEntries []apitypes.PendingEntry
}

func groupView(q *request) (*view, error) {
	g, err := q.group()
	if err != nil {
		return nil, err
	}
	h := q.c.history
	p := &groupPage{groupTrack: g, Parts: slices.Clone(g.Parts), Findings: findingList{Rows: q.findingsOf(g.object())}, Stuck: q.stuckPart(g)}
	p.Headline, p.Why = g.describe()
	h.mu.Lock()
	p.Behind = g.behindChart()
	p.Speed = g.trace.chart("/s", "", "", "written", "consumed")
	h.mu.Unlock()
	p.Topics = g.topics()
	if len(p.Parts) > maxParts {
		slices.SortStableFunc(p.Parts, func(a, b *partTrack) int { return cmp.Compare(b.Behind, a.Behind) })
		p.Parts = p.Parts[:maxParts]
	}
	p.Changes = h.changes(q, 8, func(e event) bool { return e.group == g.GroupID })
	// The rebalance predates the server's start or follows the last sample.
	if last := g.rebalance(); g.Cause.At != 0 && !slices.Contains(p.Changes, last) {
		p.Changes = slices.Insert(p.Changes, 0, last)
	}
	if q.FormValue("to") != "" && !q.live {
		p.Seek, err = q.plan(g, true)
	}
	p.Described = q.ops.DescribeGroup(&g.Group)
	p.Described.Account = q.ops.GroupAccount(q.Context(), new(q.ops.VisiblePart(&g.Group)))
	if g.Kind == ops.Redis && g.Pending > 0 && err == nil {
		p.PendingEntries, err = groups.For(q.ops).PendingEntries(q.Context(), q.groupRef(), "", pageRows)
	}
	return &view{page: "group", Title: g.Name, Scripts: []string{"group.js"}, Data: p}, err
}

// stuckPart returns the partition in which health has found the group hung before a record, or nil.
func (q *request) stuckPart(g *groupTrack) *partTrack {
	for _, f := range q.findingsOf(g.object()) {
		for _, p := range g.Parts {
			named := func(x health.Fact) bool {
				return x.Name == "partition" && x.Value == fmt.Sprintf("%s/%d", p.Topic, p.Number)
			}
			if f.Cause == health.Hung && p.Lag > 0 && slices.ContainsFunc(f.Evidence, named) {
				return p
			}
		}
	}
	return nil
}

// describe states the group's members and figures.
func (g *groupTrack) describe() (headline, figures string) {
	switch {
	case len(g.Members) > 0:
		headline = "The group has " + count(len(g.Members), "member") + "."
	case g.Left.IsZero():
		headline = "The group has no members."
	default:
		headline = "The last member left " + span(time.Since(g.Left)) + " ago."
	}
	figures = count(g.Lag, "record") + " unread."
	if g.Lag > 0 && !slices.ContainsFunc(g.Parts, func(p *partTrack) bool { return !p.NoCommit }) {
		figures += " No commit yet."
	}
	if g.Missed > 0 {
		figures += fmt.Sprintf(" Missed %s: %s.", count(g.Missed, "record"), g.MissedReason())
	}
	if g.DeletedBacklog > 0 {
		figures += " Deleted before its first commit: " + count(g.DeletedBacklog, "record") + "."
	}
	if g.PendingFor >= time.Second {
		figures += " An entry has been pending for " + span(g.PendingFor) + "."
	}
	return headline, figures
}

// behindChart returns a chart of the group's time lag that compares the partition furthest
// behind with the other partitions.
func (g *groupTrack) behindChart() *chart {
	all := g.trace.chart("s", "behind")
	if all == nil {
		return nil
	}
	if len(g.Parts) < 2 {
		return all
	}
	worst := slices.MaxFunc(g.Parts, func(a, b *partTrack) int { return cmp.Compare(a.Behind, b.Behind) })
	one := worst.trace.values(0)
	if worst.Behind == 0 || len(one) != len(all.Series[0].Values) {
		return all
	}
	others := make([]float32, len(one))
	for _, p := range g.Parts {
		if v := p.trace.values(0); p != worst && len(v) == len(others) {
			for i := range others {
				others[i] = max(others[i], v[i])
			}
		}
	}
	all.Series = []line{{fmt.Sprintf("%s, partition %d", worst.Topic, worst.Number), one}, {"all others", others}}
	return all
}

// Numbers returns the distinct partition numbers.
func (p *groupPage) Numbers() (all []int32) {
	for _, part := range p.Parts {
		all = append(all, part.Number)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// Places returns the positions that the group can be moved to.
func (p *groupPage) Places() [][2]string {
	all := [][2]string{{"start", "the oldest record"}, {"end", "the newest record"}, {"time", "a time"}, {"shift", "a relative offset"}}
	if p.Stuck != nil {
		all = append([][2]string{{"skip", "after the stuck record"}}, all...)
	}
	return all
}

// topics returns the topics that the group reads, sorted.
func (g *groupTrack) topics() (names []string) {
	for _, p := range g.Parts {
		names = append(names, p.Topic)
	}
	return slices.Compact(names)
}

// InUse reports whether the group has members that prevent moving or deleting it. Redis
// consumers never do: they have no position of their own, and stay listed after they
// disconnect.
func (g *groupTrack) InUse() bool { return g.Kind != ops.Redis && len(g.Members) > 0 }
