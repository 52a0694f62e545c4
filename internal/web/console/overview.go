package console

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/display"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

// overviewPage shows the problems that need attention, and the node's status.
type overviewPage struct {
	Headline, Rest string
	Needs          []want
	Checks         []checkRow
	Written, Died  *chart
	Changes        []event
	Version, Up    string
	Disk, DiskSub  string
	Memory, MemSub string
	Ports          []port
	Empty          bool
}

// want is a problem that needs attention.
type want struct {
	Mark, Word  string
	Title, Text string
	Href, Do    string
	Rank        int
	Count       int64 // the problem's size; larger ones sort first
	harm        apitypes.Harm
	// check names the health check that reports the same problem, if there is one.
	check string
}

// port is a listener.
type port struct {
	Name, Address string
	Connections   int
}

func overview(q *request) (*view, error) {
	p := &overviewPage{Version: q.c.node.Version(), Up: span(time.Since(q.c.node.Started()))}
	q.findSilent()
	queuesView, groups := 0, q.c.history.groupsOf(q)
	for _, x := range q.logs().ListQueues() {
		queuesView++
		if n := q.needOfQueue(q.judge(x)); n != nil {
			p.Needs = append(p.Needs, *n)
		}
	}
	for _, g := range groups {
		if n := q.needOfGroup(g); n != nil {
			p.Needs = append(p.Needs, *n)
		}
	}
	for _, x := range q.failedQueries() {
		p.Needs = append(p.Needs, want{
			Mark: "bad", Word: "Failed", Title: x.ID + ": the SQL query has stopped", Text: capital(x.Failure) + ".",
			Href: q.link("sql-query", "name", x.ID), Do: "View query", check: "queries", harm: apitypes.HarmStopped,
		})
	}
	var err error
	if p.Checks, err = q.healthChecks(); err != nil {
		return nil, err
	}
	p.Needs = q.withFailedChecks(p.Needs, p.Checks)
	slices.SortStableFunc(p.Needs, func(a, b want) int { // the mark bad comes before warn
		return cmp.Or(cmp.Compare(a.Mark, b.Mark), b.harm.Compare(a.harm), cmp.Compare(a.Rank, b.Rank), cmp.Compare(b.Count, a.Count))
	})
	p.Empty = queuesView == 0 && len(q.logs().ListTopics()) == 0 && len(groups) == 0 && len(p.Needs) == 0
	p.say(queuesView, len(groups))
	if len(p.Needs) > maxNeeds {
		p.Needs, p.Rest = p.Needs[:maxNeeds], fmt.Sprintf("These are the first %d; Queues, Groups and SQL queries list all.", maxNeeds)
	}
	if len(p.Needs) == 0 && len(q.alarms()) > 0 {
		p.Headline, p.Rest = "The server needs attention.", "Queues and groups are keeping up."
		if len(q.silent) > 0 {
			p.Rest = ""
		}
	}
	h := q.c.history
	if q.sees { // the charts add up all objects of all vhosts
		h.mu.Lock()
		p.Written = h.all.chart("/s", "written", "consumed")
		if p.Died = h.all.chart("/min", "", "", "dead-lettered"); p.Died != nil {
			p.Died.bars(0)
		}
		h.mu.Unlock()
	}
	p.Changes = h.changes(q, 8, nil)
	q.describeNode(p)
	return &view{page: "overview", Title: "Overview", Data: p}, nil
}

// say writes the headline.
func (p *overviewPage) say(queuesView, groups int) {
	var now, later int
	for _, n := range p.Needs {
		if n.Mark == "bad" {
			now++
		} else {
			later++
		}
	}
	numbers := []string{"Nothing", "One issue", "Two issues", "Three issues", "Four issues", "Five issues", "Six issues"}
	say := func(n int, one, many string) string {
		if n == 1 {
			return numbers[1] + " " + one
		} else if n < len(numbers) {
			return numbers[n] + " " + many
		}
		return count(n) + " things " + many
	}
	switch {
	case now == 0 && later == 0:
		p.Headline = "Everything is healthy."
	case now == 0:
		p.Headline = say(later, "is worth a look.", "are worth a look.")
	case later == 0:
		p.Headline = say(now, "needs attention now.", "need attention now.")
	default:
		p.Headline = say(now, "needs attention now.", "need attention now.") + " " + say(later, "can wait.", "can wait.")
	}
	var rest []string
	for _, x := range []struct {
		n    int
		word string
	}{{groups, "group"}, {queuesView, "queue"}} {
		if x.n > 0 {
			rest = append(rest, count(x.n, x.word))
		}
	}
	if len(rest) > 0 && len(p.Needs) == 0 {
		p.Rest = capital(list(rest)) + ": no backlog problems, and enough disk space."
	} else if len(rest) > 0 {
		p.Rest = "Checked " + list(rest) + "; no other issues."
	}
}

// needOfQueue returns a queue's problem, or nil.
func (q *request) needOfQueue(x *queueRow) *want {
	if x.Verdict.Mark != "bad" && x.Verdict.Mark != "warn" {
		return nil
	}
	n := &want{Mark: x.Verdict.Mark, Word: x.Verdict.Word, Rank: x.Verdict.rank, Href: q.link("queue", "name", x.Name), Do: "View queue"}
	n.Title, n.Text, n.harm = x.Name+": "+x.Verdict.Why, x.Explain, apitypes.HarmLag
	switch {
	case x.Verdict.Word == "Stalled":
		n.harm = apitypes.HarmStopped
	case x.Verdict.Word == "Full":
		n.harm, n.check = x.overflow.Harm, "queues"
	case x.Dies != nil:
		n.Title = fmt.Sprintf("%s: %s", x.Name, count(x.Dies.Count, "dead letter"))
		n.Text = fmt.Sprintf("Since %s: %s. %s", clock(x.Dies.First), strings.TrimSuffix(x.Dies.Why, "."), x.Dies.kept())
		n.Href, n.Do, n.Count = q.link("dead-letters"), "Inspect and redrive", x.Dies.Count
		n.check = "dead-letters"
	}
	return n
}

// needOfGroup returns a group's problem, or nil.
func (q *request) needOfGroup(g *groupTrack) *want {
	if v := unknownStatus; g.Unknown {
		return &want{Mark: v.Mark, Word: v.Word, Title: g.String() + ": the lag is unknown", Href: q.link("groups"), Do: "View groups", check: "lag"}
	}
	q.c.history.mu.Lock()
	v := g.status()
	headline, text := g.explain(v)
	q.c.history.mu.Unlock()
	if v.Mark != "bad" && v.Mark != "warn" {
		if g.Archived == 0 {
			return nil
		}
		return &want{
			Mark: "warn", Word: "Dead letters", Rank: 1, Title: g.Name + ": " + count(g.Archived, "dead letter"), Count: g.Archived,
			Text: "The share group rejected these records, or they reached its delivery limit.", Href: g.Href(), Do: "View group", check: "dead-letters",
			harm: apitypes.HarmLag,
		}
	}
	n := &want{
		Mark: v.Mark, Word: v.Word, Rank: v.rank, Title: g.String() + ": " + strings.ToLower(headline[:1]) + strings.TrimSuffix(headline[1:], "."),
		Text: text, Href: g.Href(), Do: "View group", check: "lag", harm: apitypes.HarmLag,
	}
	switch v.Word {
	case "Missed records":
		n.harm, n.check, n.Count = apitypes.HarmLoss, "losses", g.Missed
	case "Backlog deleted":
		n.check = "losses"
	case "Stalled":
		n.harm = apitypes.HarmStopped
	}
	return n
}

// describeNode fills in the node's status.
func (q *request) describeNode(p *overviewPage) {
	h := ops.ResourcesOf(q.c.node)
	if h.Total > 0 {
		p.Disk, p.DiskSub = fmt.Sprintf("%d %%", 100*(h.Total-h.Free)/h.Total), "of "+display.Size(h.Total)+" used"
	}
	p.Memory = display.Size(h.Memory.Used)
	if h.Memory.Limit > 0 {
		p.MemSub = "of " + display.Size(h.Memory.Limit)
	}
	for _, l := range q.c.node.Listening() {
		p.Ports = append(p.Ports, portOf(l))
	}
}

func portOf(l ops.Listener) port { return port{Name: l.Title, Address: l.Address} }
