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
)

// groupRow is a line of the list of groups.
type groupRow struct {
	Name, Href string
	FullName   string // includes the stream of a Redis group
	Kind       ops.Kind
	Verdict    status
	Behind     time.Duration
	Lag        int64
	Unknown    bool
	Members    int
	Reads      string
	Spark      string
}

// groupsPage is the list of groups.
type groupsPage struct {
	Headline, Rest string
	table[*groupRow]
}

func groupsView(q *request) (*view, error) {
	p := &groupsPage{}
	var all []*groupRow
	for _, g := range q.currentGroups() {
		all = append(all, q.c.history.row(g))
	}
	if err := q.confirmEmpty(len(all) == 0); err != nil {
		return nil, err
	}
	p.say(all)
	p.table = arrange(q, all, columns[*groupRow]{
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

// row describes a group on one line.
func (h *history) row(g *groupTrack) *groupRow {
	h.mu.Lock()
	defer h.mu.Unlock()
	topics := g.topics()
	reads := strings.Join(topics, ", ")
	if len(topics) > 2 {
		reads = count(len(topics), "topic")
	}
	return &groupRow{
		Name: g.Name, FullName: g.String(), Href: g.Href(), Kind: g.Kind, Unknown: g.Unknown,
		Verdict: g.status(), Behind: g.Behind, Lag: g.Lag, Members: len(g.Members), Reads: reads, Spark: g.trace.spark(0),
	}
}

// say writes the headline: the groups that need attention, or that all is well.
func (p *groupsPage) say(all []*groupRow) {
	var unknown, missed, deleted, stalled, silent, pending, behind, idle []string
	reading := 0
	for _, r := range all {
		if r.Members > 0 {
			reading++
		}
		switch {
		case r.Unknown:
			unknown = append(unknown, r.FullName)
		case r.Verdict.Word == "Missed records":
			missed = append(missed, r.FullName)
		case r.Verdict.Word == "Backlog deleted":
			deleted = append(deleted, r.FullName)
		case r.Verdict.Word == "No commit":
			silent = append(silent, r.FullName)
		case r.Verdict.Word == "Unacknowledged":
			pending = append(pending, r.FullName)
		case r.Verdict.Mark == "bad":
			stalled = append(stalled, r.FullName)
		case r.Verdict.Mark == "warn":
			behind = append(behind, r.FullName)
		case r.Verdict.Mark == "off" && r.Lag > 0:
			idle = append(idle, r.FullName)
		}
	}
	verb := func(names []string, one, many string) string {
		slices.SortFunc(names, compareNames)
		if len(names) == 1 {
			return names[0] + " " + one
		}
		return list(names) + " " + many
	}
	var said []string
	if unknown != nil {
		said = append(said, verb(unknown, "has an unknown lag", "have an unknown lag"))
	}
	if missed != nil {
		said = append(said, verb(missed, "has missed records", "have missed records"))
	}
	if deleted != nil {
		said = append(said, verb(deleted, "may have missed records", "may have missed records"))
	}
	if stalled != nil {
		said = append(said, verb(stalled, "has stalled", "have stalled"))
	}
	if silent != nil {
		said = append(said, verb(silent, "has committed nothing", "have committed nothing"))
	}
	if pending != nil {
		said = append(said, verb(pending, "has old pending entries", "have old pending entries"))
	}
	if behind != nil {
		said = append(said, verb(behind, "is falling behind", "are falling behind"))
	}
	p.Headline = strings.Join(said, ", ") + "."
	if said == nil && reading == 0 {
		p.Headline = "No group has members."
	} else if said == nil {
		p.Headline = map[bool]string{true: "The group is keeping up.", false: "All groups are keeping up."}[len(all) == 1]
	}
	if idle != nil {
		p.Rest = verb(idle, "has records to read and no member; delete it if it is unused.", "have records to read and no members; delete unused groups.")
	}
}

// groupPage is one group.
type groupPage struct {
	*groupTrack
	Verdict       status
	Headline, Why string
	Behind, Speed *chart
	Changes       []event
	Parts         []partRow
	Stuck         *partTrack
	Seek          *seekPlan
	Topics        []string
	Described     apitypes.Group // for the settings
	// PendingEntries holds the oldest pending entries of a Redis group.
	PendingEntries []apitypes.PendingEntry
}

// partRow is a partition of a group.
type partRow struct {
	*partTrack
	Verdict status
}

func groupView(q *request) (*view, error) {
	g, err := q.group()
	if err != nil {
		return nil, err
	}
	h := q.c.history
	p := &groupPage{groupTrack: g}
	h.mu.Lock()
	p.Verdict = g.status()
	p.Headline, p.Why = g.explain(p.Verdict)
	p.Stuck = g.stalled()
	p.Behind = g.behindChart()
	p.Speed = g.trace.chart("/s", "", "", "written", "consumed")
	for _, part := range g.Parts {
		p.Parts = append(p.Parts, partRow{part, g.judge(part)})
	}
	h.mu.Unlock()
	if p.Topics = g.topics(); len(p.Parts) > maxParts {
		slices.SortStableFunc(p.Parts, func(a, b partRow) int { return cmp.Compare(b.Behind, a.Behind) })
		p.Parts = p.Parts[:maxParts]
	}
	p.Changes = h.changes(q, 8, func(e event) bool { return e.group == g.GroupID })
	if last := g.rebalance(); g.Cause.At != 0 && !slices.Contains(p.Changes, last) { // the rebalance predates the server's start or follows the last sample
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

// judge returns the status of a group's progress on a partition.
func (g *groupTrack) judge(p *partTrack) status {
	switch {
	case p.BelowStart:
		return status{Mark: "bad", Word: "Missed records"}
	case p.BacklogDeletedRecently(g.At):
		return status{Mark: "warn", Word: "Backlog deleted"}
	case p.NoCommit && p.Lag > 0 && p.Behind < behindTime:
		return status{Word: "No commit"}
	case p.Behind < behindTime && g.PendingFor >= pendingTime:
		return status{Mark: "warn", Word: "Unacknowledged"}
	case p.Lag == 0 || p.Behind < behindTime:
		return status{Word: "Keeping up"}
	case len(g.Members) == 0:
		return status{Mark: "off", Word: "No members"}
	case g.stalledAt(p):
		return status{Mark: "bad", Word: "Stalled"}
	}
	return status{Mark: "warn", Word: "Behind"}
}

// explain returns a one-sentence headline for a group's status, and the reason.
func (g *groupTrack) explain(v status) (headline, why string) {
	switch v.Word {
	case "Missed records":
		headline, why = g.explainMissed()
	case "No commit":
		headline = "No commit yet."
		why = capital(count(g.Lag, "record")) + " unread. Its consumers have just started, are stuck at their first record, or do not commit."
	case "Backlog deleted":
		headline = fmt.Sprintf("Deleted before its first commit: %s.", count(g.DeletedBacklog, "record"))
		why = "They are older than the group. Its consumers have missed them, unless they start at the end."
	case "Unacknowledged":
		headline = fmt.Sprintf("An entry has been pending for %s.", span(g.PendingFor))
		why = fmt.Sprintf("Delivered and not acknowledged: %s. If their consumer is gone, claim them for another.", count(g.Pending, "record"))
	case "Stalled":
		p := g.stalled()
		headline = fmt.Sprintf("Stalled at one record for %s.", span(time.Since(p.Moved)))
		why = fmt.Sprintf("Partition %d of %s, offset %s. %s wait behind it.", p.Number, p.Topic, count(p.At), capital(count(p.Lag, "record")))
		switch {
		case g.Kind == ops.Share:
			why += " No member has finished this record; later ones can pass it."
		case g.Kind == ops.Redis:
			why += " Its consumers are not reading new records."
		case p.Member != "":
			why += fmt.Sprintf(" %s is connected but is not committing. It is probably retrying this record, or processing it very slowly.", p.Member)
		default:
			why += " No member is assigned this partition."
		}
	case "Falling behind":
		headline = fmt.Sprintf("%s behind, and the lag is growing.", capital(span(g.Behind)))
		if g.handled == 0 {
			return headline, capital(count(g.Lag, "record")) + " unread, and its consumers are not reading. Check that they are running."
		}
		why = fmt.Sprintf("It consumes %s of the %s records/s that are written.", rate(float64(g.handled)), rate(float64(g.written)))
		why += g.advice()
	case "Behind":
		headline, why = fmt.Sprintf("%s behind, and not catching up.", capital(span(g.Behind))), "It consumes only as fast as records are written."+g.advice()
	case "Catching up":
		headline = fmt.Sprintf("%s behind, and catching up: %s.", capital(span(g.Behind)), v.Why)
	case "No members":
		headline = "The group has no members."
		if !g.Left.IsZero() {
			headline = fmt.Sprintf("The last member left %s ago.", span(time.Since(g.Left)))
		}
		if g.Lag > 0 {
			why = capital(count(g.Lag, "record")) + " unread. Start a consumer, or delete the group if it is unused."
		}
	default:
		headline = "Keeping up."
	}
	return headline, why
}

// advice returns a sentence, after a space, that says how the group can get faster.
func (g *groupTrack) advice() string {
	switch most := len(g.Parts); {
	case g.Kind != ops.Kafka:
		return " More consumers can share the work."
	case len(g.Members) < most:
		return fmt.Sprintf(" It has %s for %d partitions: add consumers.", count(len(g.Members), "member"), most)
	}
	return " Every partition has its own member. Add partitions before adding consumers."
}

// explainMissed is explain for a group that has missed records. It also says how the group does now.
func (g *groupTrack) explainMissed() (headline, why string) {
	why = "Retention or a trim has removed them. Lengthen the retention, or consume sooner."
	if g.Kind == ops.Kafka {
		why += " A consumer may have fetched some before that."
	}
	now, detail := g.explain(g.progress())
	return fmt.Sprintf("Missed %s: %s.", count(g.Missed, "record"), g.MissedReason()), strings.TrimSpace(why + " " + now + " " + detail)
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
	if worst.Behind < behindTime || len(one) != len(all.Series[0].Values) {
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
