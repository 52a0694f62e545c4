package ops

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

// checkMirrors warns of mirrors that have errors, stopped or lagging topics, old offsets or items, objects that
// are not copied, late writes, or jobs that were not started after the switch.
func checkMirrors(ctx context.Context, c *checkup) report {
	mirrors, err := DescribeMirrors(ctx, c.node)
	if err != nil {
		return reportWarning("checking mirrors: %v", err)
	}
	var found []finding
	states, inactive := map[string]int{}, ""
	for _, m := range mirrors {
		states[m.State]++
		found = append(found, mirrorFindings(m, c.MaxLag)...)
		if len(m.Jobs) > 0 {
			inactive += fmt.Sprintf("; %s keeps inactive copies of %s", m.Name, ListJobs(m.Jobs))
		}
	}
	return reportFindings(found, fmt.Sprintf("%d running, %d paused, %d finished",
		states[apitypes.MirrorRunning], states[apitypes.MirrorPaused], states[apitypes.MirrorFinished])+inactive)
}

func mirrorFindings(m *apitypes.Mirror, maxLag time.Duration) (found []finding) {
	if len(m.Problems) > 0 {
		found = append(found, finding{stoppedFlow, math.MaxInt64, fmt.Sprintf("%s: %s", m.Name, m.Problems[0])})
	}
	if len(m.Jobs) > 0 && m.Switched {
		found = append(found, finding{stoppedFlow, math.MaxInt64 - 1, m.Name + ": " + UnstartedJobs(m.Name, m.Jobs)})
	}
	for _, s := range m.Skipped {
		found = append(found, finding{stoppedFlow, 0, fmt.Sprintf("%s: %q is not copied: %s", m.Name, s.Topic, s.Reason)})
	}
	if i := m.Items; i != nil && m.State != apitypes.MirrorFinished && (i.Refused > 0 || i.At != nil && time.Since(*i.At) >= maxLag) {
		found = append(found, finding{lagging, maxLag.Milliseconds(), fmt.Sprintf("%s: Redis strings and DynamoDB items: %s", m.Name, i)})
	}
	for i := range m.Topics {
		t := &m.Topics[i]
		switch lag := time.Duration(t.LagMs) * time.Millisecond; {
		case t.LateRecords > 0, t.MissedTombstones && !t.Open():
			found = append(found, finding{loss, t.LateRecords, fmt.Sprintf("%s: %q is %s: %s", m.Name, t.Name, t.State, t.Remark())})
		case t.State == apitypes.TopicStopped:
			found = append(found, finding{stoppedFlow, 1, fmt.Sprintf("%s: %q is %s: %s", m.Name, t.Name, t.State, t.Remark())})
		case !t.Open() && lag >= maxLag:
			found = append(found, finding{lagging, t.LagMs, fmt.Sprintf("%s: %q is %s behind", m.Name, t.Name, lag.Round(time.Second))})
		case m.State == apitypes.MirrorRunning && t.State == apitypes.TopicFollowing && t.Reason != "" && (m.OffsetsAt == nil || time.Since(*m.OffsetsAt) >= maxLag):
			found = append(found, finding{lagging, maxLag.Milliseconds() + 1, fmt.Sprintf("%s: %q: %s", m.Name, t.Name, t.Reason)})
		}
	}
	return found
}
