package task

import (
	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/sql/exec"
)

// Losses holds the counters that mean missing or wrong results although the query's input was good.
type Losses struct {
	Unwritable  int64 `json:"unwritable,omitempty"`
	Miscomputed int64 `json:"miscomputed,omitempty"`
}

// LossesOf sums the losses of a query's tasks. If a shard did not answer, it returns that error with the sum of the others.
func LossesOf(s *job.Status) (sum Losses, err error) {
	for i := range s.Tasks {
		t := &s.Tasks[i]
		if t.Err != nil {
			err = t.Err
			continue
		}
		counters := CountersOf(t)
		sum.Unwritable += counters[exec.Unwritable]
		sum.Miscomputed += counters[exec.Miscomputed]
	}
	return sum, err
}
