package membership

import (
	"fmt"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/cluster/fitness"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/record"
)

type steppedTime struct {
	clock.Goroutines
	now time.Time
}

func (s *steppedTime) Now() time.Time { return s.now }

// readStateMistakes plays reports of leader 1 and follower 2, and returns the wrong decisions.
func readStateMistakes() (wrong []string) {
	c := &steppedTime{now: time.Now()}
	r := reports{env: &Environment{Scheduler: c}, of: map[record.NodeID]*report{}, inSync: inSync{}, ledAt: map[record.ShardID]time.Time{}}
	r.past = map[record.NodeID]*past{}
	caughtUp, behind := &led{Holds: []record.NodeID{2}}, &led{}
	for _, step := range []struct {
		what         string
		after        time.Duration
		leader       *led // nil: no report
		follower     *report
		keeps, takes bool
	}{
		{"copying", 0, behind, &report{}, false, false},
		{"caught up", 0, caughtUp, &report{}, true, true},
		{"just behind", time.Second, behind, &report{}, true, false},
		{"behind for long", lagTime, behind, &report{}, false, false},
		{"stopping", 0, caughtUp, &report{Verdict: fitness.Draining}, false, false},
		{"starting", 0, caughtUp, &report{Verdict: fitness.Starting}, false, false},
		{"full", 0, caughtUp, &report{Verdict: fitness.FullDisk}, false, false},
		{"flapping", 0, caughtUp, &report{Verdict: fitness.Flapping}, false, false},
		{"starved", 0, caughtUp, &report{Verdict: fitness.Starved}, false, false},
		{"damaged here", 0, caughtUp, &report{Verdict: fitness.Unreadable, UnreadableGroups: []record.ShardID{1}}, false, false},
		{"damaged elsewhere", 0, caughtUp, &report{Verdict: fitness.Unreadable, UnreadableGroups: []record.ShardID{5}}, true, true},
		{"cut off from the leader", lagTime, nil, &report{}, false, false},
		{"silent", aliveFor, caughtUp, nil, false, false},
	} {
		c.now = c.now.Add(step.after)
		if step.leader != nil {
			r.put(1, &report{Leads: map[record.ShardID]led{1: *step.leader}})
		}
		if step.follower != nil {
			r.put(2, step.follower)
		}
		if keeps, takes := r.readState(1, 2); keeps != step.keeps || takes != step.takes {
			wrong = append(wrong, fmt.Sprintf("%s: keeps consumers %t, takes new ones %t", step.what, keeps, takes))
		}
	}
	return wrong
}

func TestOnlyHealthyReplicasServeReads(t *testing.T) {
	for _, wrong := range readStateMistakes() {
		t.Error(wrong)
	}
}

func TestHandoverIsNotUndone(t *testing.T) {
	const never = -1
	for _, c := range []struct {
		what string
		// This node follows until awayUntil, and then leads. The follower's last report is from lastReport.
		awayUntil, lastReport time.Duration
		handsOver             bool
	}{
		{"the leader that has sent the consumers", never, 5 * time.Second, true},
		{"a leader that they have got to know", time.Second, 5 * time.Second, true},
		{"one elected just before the failure", 4500 * time.Millisecond, 5 * time.Second, false},
		{"one that gets the shard before it notices the failure", 6 * time.Second, 5 * time.Second, false},
		{"one that gets it afterwards", 10 * time.Second, 5 * time.Second, false},
	} {
		start := time.Now()
		x := readers{ledAt: start}
		for at := time.Duration(0); at < 15*time.Second; at += stepEvery {
			latest := &report{at: start.Add(min(at, c.lastReport))}
			if at >= c.lastReport+aliveFor {
				latest = nil
			}
			x.observe(start.Add(at), at > c.awayUntil, true, latest)
		}
		if x.recalled == c.handsOver {
			t.Errorf("%s: hands the shard over: %t", c.what, !x.recalled)
		}
	}
}
