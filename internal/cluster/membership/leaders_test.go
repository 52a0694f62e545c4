package membership

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/cluster/fitness"
	"github.com/polylog-mq/polylog/internal/record"
)

func TestSuccessor(t *testing.T) {
	const (
		fit, unsettled, draining = fitness.Verdict(0), fitness.Unsettled, fitness.Draining
		full, partial, loopback  = fitness.FullDisk, fitness.PartialCut | unsettled, fitness.Loopback | unsettled
		alarm                    = fitness.MemoryAlarm | fitness.FreshAlarm | fitness.RecentAlarm
	)
	for _, c := range []struct {
		name                    string
		own, two, three         fitness.Verdict
		behind, preferred, want record.NodeID
	}{
		{"the preferred node stays", fit, fit, fit, 0, 1, 0},
		{"the preferred node gets it back", fit, fit, fit, 0, 3, 3},
		{"not just after a restart", fit, fit, unsettled, 0, 3, 0},
		{"not while it lags", fit, fit, fit, 3, 3, 0},
		{"not while it drains", fit, fit, draining, 0, 3, 0},
		{"not while it keeps crashing", fit, fit, fitness.CrashLoop, 0, 3, 0},
		{"a drain takes a node that has caught up", draining, fit, unsettled, 2, 2, 3},
		{"or any that can lead", draining, fitness.Starting, full, 2, 1, 2},
		{"all disks are full", full, full, full, 0, 3, 0},
		{"to the node that all reach", partial, partial, unsettled, 0, 2, 3},
		{"away from loopback", loopback, unsettled, loopback, 0, 1, 2},
		{"to the node that has memory", alarm, alarm, fit, 0, 1, 3},
		{"an alarm does not go back at once", alarm | unsettled, fitness.FreshAlarm | unsettled, alarm | unsettled, 0, 2, 0},
		{"but publishers do not wait for a probation", alarm, fitness.RecentAlarm | unsettled, alarm, 0, 1, 2},
		{"away from a flapping link", fitness.Flapping, unsettled, unsettled, 0, 3, 3},
		{"a present cut is worse than past crashes", partial, fitness.CrashLoop, partial, 0, 1, 2},
	} {
		others := []candidate{{2, c.two, c.behind != 2}, {3, c.three, c.behind != 3}}
		if got := successor(c.own, others, c.preferred); got != c.want {
			t.Errorf("%s: node %d, want %d", c.name, got, c.want)
		}
	}
}
