package console

import (
	"fmt"
	"strconv"
	"time"

	"github.com/google/uuid"

	"github.com/polylog-mq/polylog/internal/cluster/membership"
	"github.com/polylog-mq/polylog/internal/lib/display"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/diagnostics"
	"github.com/polylog-mq/polylog/internal/ops/health"
)

// nodePage shows this node's status.
type nodePage struct {
	overviewPage
	Listeners     []listenerRow
	Free          string
	FullBelow     string
	Cluster, Name string
	Node          uint64
	Nodes         []nodeRow
	Started       time.Time
}

// listenerRow is an address that clients connect to.
type listenerRow struct {
	ops.Listener
	Ends string // when its certificate expires
}

type nodeRow struct {
	ID                     uint64
	Here                   bool
	Rack, Address, Version string
	Role, Mark             string
}

func downloadBundle(q *request) (*view, error) {
	seconds, err := q.number("seconds", 0, 1, diagnostics.MaxSeconds)
	if err != nil {
		return nil, err
	}
	return nil, q.ops.SendBundle(q.Context(), q.w, int(seconds))
}

func nodeView(q *request) (*view, error) {
	p := &nodePage{
		overviewPage: overviewPage{Version: q.c.node.Version(), Up: span(time.Since(q.c.node.Started()))},
		Started:      q.c.node.Started(),
	}
	q.describeNode(&p.overviewPage)
	h := ops.ResourcesOf(q.c.node)
	p.Free, p.FullBelow = display.Size(h.Free), display.Size(h.FullBelow)
	p.Findings.Rows = q.findingsWhere(func(f *finding) bool { return f.Object.Kind == health.Node || f.Object.Kind == health.Cluster })
	p.Headline = q.headline(p.Findings.Rows, "This node is healthy.")
	facts := ops.FactsOf(q.c.node)
	p.Cluster, p.Name, p.Node = uuid.UUID(facts.ClusterID).String(), facts.ClusterName, uint64(facts.ID)
	for _, n := range q.c.node.Members().Status().Nodes {
		r := nodeRow{ID: uint64(n.ID), Here: n.ID == facts.ID, Rack: n.Rack, Address: n.Peers, Version: n.Version}
		r.Role = fmt.Sprintf("leads %d of its %s", n.Leads, count(n.Keeps, "shard"))
		if n.Gateway {
			r.Role = "is a gateway"
		}
		if n.State == membership.Diverged {
			r.Role, r.Mark = "has diverged and must be replaced", "bad"
		} else if !n.Reachable() {
			r.Role, r.Mark = "cannot be reached", "bad"
		} else if len(n.Verdict.Names()) > 0 {
			r.Role += ", and " + n.Verdict.Predicate()
		} else if n.Retiring {
			r.Role += ", and is retiring"
		} else if n.State == membership.Behind {
			r.Role += ", and is behind"
		}
		p.Nodes = append(p.Nodes, r)
	}
	for _, l := range q.c.node.Listening() {
		r := listenerRow{Listener: l}
		if !l.Expires.IsZero() {
			r.Ends = "certificate expires in " + span(time.Until(l.Expires))
		}
		p.Listeners = append(p.Listeners, r)
	}
	return &view{page: "node", Title: "Node " + strconv.FormatUint(p.Node, 10), Data: p}, nil
}
