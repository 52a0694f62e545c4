package console

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/checkup"
)

// healthReport is the latest result of the checks that 'polylog health' runs.
type healthReport struct {
	mu     sync.Mutex
	at     time.Time
	checks []checkRow
}

// checkRow is a health check as the overview shows it. Mark is "" if the check has passed.
type checkRow struct {
	apitypes.Check
	Title, Mark, Word string
}

// healthChecks runs all health checks, or returns nil to a user who may not see them. Live updates
// share a recent result, because some checks ask every shard.
func (q *request) healthChecks() ([]checkRow, error) {
	if !q.sees {
		return nil, nil
	}
	h := &q.c.health
	h.mu.Lock()
	rows, at := h.checks, h.at
	h.mu.Unlock()
	if q.live && time.Since(at) < groupTicks*tick {
		return rows, nil
	}
	// Other browsers get the result too, so this one must not spoil it by leaving.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(q.Context()), ops.CheckupTime)
	defer cancel()
	judged, err := checkup.Run(ctx, q.c.node, checkup.Everything())
	if err != nil {
		return nil, err
	}
	report := judged.Report(nil)
	rows = make([]checkRow, len(report.Checks))
	for i, c := range report.Checks {
		rows[i] = checkRow{c, capital(strings.ReplaceAll(c.Name, "-", " ")), checkMarks[c.Status], capital(c.Status)}
		if c.Status == apitypes.StatusOK {
			rows[i].Word = "OK"
		}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.checks, h.at = rows, time.Now()
	return rows, nil
}

var checkMarks = map[string]string{apitypes.StatusWarning: "warn", apitypes.StatusCritical: "bad"}

// checkPages has the page with the details of a check. The default is this node's page.
var checkPages = map[string]string{
	"placement": "cluster", "tier": "storage", "backup": "storage", "schemas": "schemas", "queries": "sql-queries", "lag": "groups", "dead-letters": "dead-letters",
	"connectors": "connectors", "clock": "cluster", "losses": "queues", "queues": "queues", "redrives": "dead-letters", "mirrors": "mirrors",
	"shovels": "shovels", "federation": "upstreams", "records": "cluster", "flows": "queues",
}

// administratorPages are those of checkPages that a monitoring user may not open.
var administratorPages = []string{"storage", "cluster", "shovels", "upstreams"}

// withFailedChecks adds a problem for each check that has not passed, unless the list already names
// an object that the check is about, and that is harmed as much. Loss and stopped flow cannot wait.
func (q *request) withFailedChecks(needs []want, checks []checkRow) []want {
	for _, c := range checks {
		if c.Mark == "" || slices.ContainsFunc(needs, func(n want) bool { return n.check == c.Name && n.harm.Compare(c.Harm) >= 0 }) {
			continue
		}
		page, ok := checkPages[c.Name]
		if !ok || slices.Contains(administratorPages, page) && !q.all {
			page = "node"
		}
		n := want{Mark: c.Mark, Word: c.Word, Rank: 1, Title: "Health check: " + c.Title, Text: c.Message, Href: q.link(page), Do: "View details", harm: c.Harm}
		switch {
		case c.Mark == "bad": // the whole server is concerned
			n.Rank = -1
			if c.Harm != apitypes.HarmLoss {
				n.harm = apitypes.HarmStopped
			}
		case c.Harm == apitypes.HarmLoss:
			n.Mark, n.Word = "bad", "Loss"
		case c.Harm == apitypes.HarmStopped:
			n.Mark, n.Word = "bad", "Stopped"
		}
		needs = append(needs, n)
	}
	return needs
}
