package console

import (
	"fmt"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/display"
	"github.com/polylog-mq/polylog/internal/ops"
)

// overviewPage shows the findings of health, and the node's status.
type overviewPage struct {
	Headline string
	// More counts the findings that are not listed.
	More           int
	Findings       findingList
	Checks         []checkRow
	Written, Died  *chart
	Changes        []event
	Version, Up    string
	Disk, DiskSub  string
	Memory, MemSub string
	Ports          []port
	Empty          bool
}

// port is a listener.
type port struct {
	Name, Address string
	Connections   int
}

func overview(q *request) (*view, error) {
	p := &overviewPage{Version: q.c.node.Version(), Up: span(time.Since(q.c.node.Started()))}
	q.findSilent()
	alerting, muted := q.findingsWhere((*finding).Alerts), q.findingsWhere(func(f *finding) bool { return f.Mute != nil })
	all := slices.Concat(alerting, muted)
	p.Findings, p.Checks = findingList{Rows: all[:min(len(all), maxNeeds)], Links: true}, q.healthChecks()
	p.Empty = len(all) == 0 && len(q.logs().ListQueues()) == 0 && len(q.logs().ListTopics()) == 0 && len(q.c.history.groupsOf(q)) == 0
	p.Headline, p.More = q.headline(all, "Everything is healthy."), len(all)-len(p.Findings.Rows)
	h := q.c.history
	if q.sees { // the charts add up all objects of all vhosts
		h.mu.Lock()
		p.Written = h.all.chart("/s", "written", "consumed")
		p.Died = h.all.chart("/min", "", "", "dead-lettered")
		if p.Died != nil {
			p.Died.bars(0)
		}
		h.mu.Unlock()
	}
	p.Changes = h.changes(q, 8, nil)
	q.describeNode(p)
	return &view{page: "overview", Title: "Overview", Data: p}, nil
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
