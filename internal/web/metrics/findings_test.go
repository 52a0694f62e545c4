package metrics

import (
	"bufio"
	"strconv"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/ops/health"
)

func TestFindings(t *testing.T) {
	finding := func(code health.Code, name string, severity health.Severity, mute *health.Rule) health.Finding {
		object := health.Object{Kind: health.Queue, Vhost: "/", Name: name}
		return health.Finding{Code: code, Object: object, Scope: health.Application, Severity: severity, Harm: "lag", Mute: mute}
	}
	var all []health.Finding
	for i := range 2 * (maxObjectsPerCode + 7) { // an object can have a code twice
		all = append(all, finding(health.ReaderBehind, strconv.Itoa(i/2), health.Warning, nil))
	}
	all = append(all, finding(health.DeadLettersParked, "failed", health.Warning, nil),
		finding(health.ReaderBehind, "audit", health.Warning, &health.Rule{}), finding(health.DeadLettersParked, "noted", health.Note, nil))
	var page strings.Builder
	w := writer{out: bufio.NewWriter(&page)}
	w.findings(all)
	w.end()
	for _, c := range []struct {
		text string
		want int
	}{
		{`polylog_health_finding{code="READER_BEHIND"`, maxObjectsPerCode + 1},
		{`object="queue/0"`, 1},
		{`object="others",scope="application",severity="warning",stream="",vhost=""} 7`, 1},
		{`polylog_health_finding{code="DEAD_LETTERS",harm="lag",object="queue/failed",scope="application",severity="warning",stream="",vhost="/"} 1`, 1},
		{`polylog_health_muted{code="READER_BEHIND",harm="lag",object="queue/audit"`, 1},
		{"polylog_health_muted{", 1},
		{"queue/audit", 1},
		{"queue/noted", 0},
	} {
		text, want := c.text, c.want
		if got := strings.Count(page.String(), text); got != want {
			t.Errorf("%s occurs %d times, want %d", text, got, want)
		}
	}
}
