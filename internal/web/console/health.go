package console

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/health"
	"github.com/polylog-mq/polylog/internal/ops/healthcollector"
)

// judged holds the findings that the user of a request may see, the worst first.
type judged struct {
	// latest is nil if the node has not judged yet.
	latest   *health.Judgement
	all      []*finding
	byObject map[health.Object][]*finding
}

// findings returns the node's latest findings. Opening a page that shows them runs the checks first, so that the page
// agrees with 'polylog health', also right after an action. Live updates use the periodic judgement.
func (q *request) findings() *judged {
	if q.judged != nil {
		return q.judged
	}
	j := &judged{byObject: map[health.Object][]*finding{}}
	q.judged = j
	if q.ops == nil {
		return j
	}
	if q.route.judged && !q.live {
		ctx, cancel := context.WithCancel(q.Context()) // unlike a deadline, this leaves the previous judgement in place
		defer cancel()
		limit, stop := ops.WithTimeout(ctx, q.c.node, judgeTime)
		defer stop()
		context.AfterFunc(limit, cancel)
		_, _ = healthcollector.Run(ctx, q.c.node, healthcollector.Everything()) // it fails only for an unknown check
	}
	j.latest = q.c.node.Monitor().Latest()
	if j.latest == nil {
		return j
	}
	visible := q.ops.VisibleFindings(j.latest)
	for i := range visible {
		f, key := &finding{&visible[i], i - len(visible), q}, keyOf(visible[i].Object)
		j.all, j.byObject[key] = append(j.all, f), append(j.byObject[key], f)
	}
	return j
}

// checkRow is a health check as the overview shows it. Mark is "" if the check has passed.
type checkRow struct {
	apitypes.Check
	Title, Mark, Word string
}

// healthChecks returns the state of all checks, or nil to a user who may not see them.
func (q *request) healthChecks() (rows []checkRow) {
	latest := q.findings().latest
	if !q.sees || latest == nil {
		return nil
	}
	for _, c := range latest.Report(func(health.Object) bool { return false }).Checks {
		row := checkRow{c, capital(strings.ReplaceAll(c.Name, "-", " ")), severityMarks[c.Status], capital(c.Status)}
		if c.Status == apitypes.StatusOK {
			row.Word = "OK"
		}
		rows = append(rows, row)
	}
	return rows
}

// alarms returns the lines above every page: the critical findings, and why figures are missing. A critical finding
// affects all clients, so a user who may not see it still reads the meaning of its code.
func (q *request) alarms() (all []string) {
	if latest := q.findings().latest; latest != nil {
		for i := 0; i < len(latest.Findings) && latest.Findings[i].Severity == health.Critical; i++ {
			f := &latest.Findings[i]
			line := health.Catalogue[slices.IndexFunc(health.Catalogue, func(e health.Entry) bool { return e.Code == f.Code })].Meaning
			if q.sees {
				line = fmt.Sprintf("%s: %s.", f.Code, f.Message)
			}
			all = append(all, line)
		}
	}
	if err := q.silent.Err(); err != nil {
		all = append(all, "Some figures are unknown, and groups or dead letters may be missing: "+err.Error()+".")
	}
	if q.c.node.State() == ops.Stopping {
		all = append(all, "The server is stopping.")
	}
	return all
}

// headline counts findings by their severity. It returns healthy if there are only notes, and no alarms.
func (q *request) headline(all []*finding, healthy string) string {
	var critical, warnings, muted int
	for _, f := range all {
		switch {
		case f.Mute != nil:
			muted++
		case f.Severity == health.Critical:
			critical++
		case f.Severity == health.Warning:
			warnings++
		}
	}
	var parts []string
	for i, n := range []int{critical, warnings, muted} {
		if n > 0 {
			parts = append(parts, count(n, []string{"critical finding", "warning", "muted finding"}[i]))
		}
	}
	switch {
	case parts != nil:
		return list(parts) + "."
	case len(q.alarms()) > 0:
		return "The server needs attention."
	case q.findings().latest == nil:
		return "The health checks have not finished yet."
	}
	return healthy
}
