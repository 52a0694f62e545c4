package ops

import (
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql"
)

func TestCheckQueries(t *testing.T) {
	var w queryWatch
	for _, step := range []struct {
		minute       int
		state        sql.State
		next, lag    int64
		status, text string
	}{
		{0, sql.Running, 0, 0, ok, "1 running"},
		{10, sql.Running, 0, 100, ok, "1 running"}, // idle time does not count
		{20, sql.Running, 50, 900, ok, "1 running"},
		{24, sql.Running, 50, 900, ok, "1 running"},
		{26, sql.Running, 50, 900, warning, "Q in shop has been stuck for 6m0s"},
		{27, sql.Paused, 50, 900, ok, "0 running, 1 paused"},
		{40, sql.Running, 50, 900, ok, "1 running"}, // nor does a pause
		{41, sql.Failed, 50, 900, warning, "Q in shop has failed: the reason"},
	} {
		q := &sql.Query{ID: "Q", State: step.state, Failure: "the reason", Status: &sql.Status{
			Lag: step.lag, Partitions: []sql.PartitionStatus{{Next: record.Offset(step.next)}},
		}}
		r := w.check([]sql.TenantQuery{{Tenant: "shop", Query: q}}, time.Unix(0, 0).Add(time.Duration(step.minute)*time.Minute), 5*time.Minute)
		if r.status != step.status || !strings.Contains(r.message, step.text) {
			t.Errorf("minute %d: %s, %q; want %s, %q", step.minute, r.status, r.message, step.status, step.text)
		}
	}
	q := &sql.Query{ID: "Q", State: sql.Running, Warning: "results may be missing", Lost: true, Status: &sql.Status{}}
	if r := w.check([]sql.TenantQuery{{Query: q}}, time.Unix(0, 0), time.Minute); r.harm != loss || !strings.Contains(r.message, "Q: results may") {
		t.Errorf("a query with a warning: %+v", r)
	}
}

func TestCheckQueriesThatAreHeldBack(t *testing.T) {
	var w queryWatch
	hold := func(watermark int64) *sql.Hold { return &sql.Hold{Watermark: watermark, Reason: "the reason"} }
	for _, step := range []struct {
		minute       int
		hold         *sql.Hold
		status, text string
	}{
		{0, hold(1), ok, "1 running, 0 paused; late rows of Q: 2"},
		{10, hold(2), ok, "1 running"}, // its watermark moves
		{14, hold(2), ok, "1 running"},
		{16, hold(2), warning, "Q has been held back for 6m0s: the reason"},
		{17, nil, ok, "1 running"},
		{30, hold(2), ok, "1 running"},
	} {
		q := &sql.Query{ID: "Q", State: sql.Running, Hold: step.hold, LateRows: 2, Status: &sql.Status{}}
		r := w.check([]sql.TenantQuery{{Query: q}}, time.Unix(0, 0).Add(time.Duration(step.minute)*time.Minute), 5*time.Minute)
		if r.status != step.status || !strings.Contains(r.message, step.text) {
			t.Errorf("minute %d: %s, %q; want %s, %q", step.minute, r.status, r.message, step.status, step.text)
		}
	}
}
