package task

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/sql/exec"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	jobstate "github.com/polylog-mq/polylog/internal/state/job"
)

// burstCounter is the number of the job's counter that sums exec.Task.TakeBurstRows. It is no exec.Counter, because
// it depends on when tasks restart.
const burstCounter = jobstate.MaxCounters - 1

// Losses holds the counters that mean missing or wrong results although the query's input was good.
type Losses struct {
	Unwritable  int64 `json:"unwritable,omitempty"`
	Miscomputed int64 `json:"miscomputed,omitempty"`
	// Late counts the rows that were late for a window or a join of streams, and Read all records. Both are 0 in
	// other queries.
	Late int64 `json:"late,omitempty"`
	Read int64 `json:"read,omitempty"`
	// LateInBursts is the part of Late that was a large share of a task's recent rows.
	LateInBursts int64 `json:"lateInBursts,omitempty"`
	// Unordered counts the rows of the stages of exec.CountsDisorder, and Overtaken those of exec.CountsOvertaken.
	Unordered int64 `json:"unordered,omitempty"`
	Overtaken int64 `json:"overtaken,omitempty"`
}

// LossesOf sums the losses of a query's tasks. If a shard did not answer, it returns that error with the sum of the others.
// p is the query's plan, and may be nil.
func LossesOf(p *plan.Plan, s *job.Status) (sum Losses, err error) {
	windows := p != nil && p.HasWindows()
	joins := windows && slices.ContainsFunc(p.Stages, func(s *plan.Stage) bool { return s.Join != nil && s.Join.Kind == plan.StreamStream })
	for i := range s.Tasks {
		t := &s.Tasks[i]
		if t.Err != nil {
			err = t.Err
			continue
		}
		counters := CountersOf(t)
		sum.Unwritable += counters[exec.Unwritable]
		sum.Miscomputed += counters[exec.Miscomputed]
		if len(t.Counters) > burstCounter && p != nil {
			switch stage := IDOf(&s.Job.Tasks[i]).Stage; {
			case exec.CountsDisorder(p, stage):
				sum.Unordered += t.Counters[burstCounter]
			case exec.CountsOvertaken(p, stage):
				sum.Overtaken += t.Counters[burstCounter]
			default:
				sum.LateInBursts += t.Counters[burstCounter]
			}
		}
		if windows {
			sum.Late += counters[exec.Late]
			sum.Read += counters[exec.RecordsIn]
		}
		if joins { // an outer join pads its late rows instead of dropping them
			sum.Late += counters[exec.PartlyLate]
		}
	}
	return sum, err
}
