package local

import (
	"math"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/exec"
)

// Chain connects a query to the persistent queries that write its sources. No method blocks.
type Chain interface {
	// Feed returns the rounds for one source task.
	Feed(id exec.TaskID) exec.Rounds
	// RequestEnds starts a stage's barrier that includes the writers, and returns exec.Env.Ends for it. It returns nil
	// if no source has writers.
	RequestEnds(stage int) func() ([]exec.SourceOffset, bool)
}

// upstream implements exec.Upstream.
type upstream struct {
	exec.Rounds
	w *worker
}

// Scan implements exec.Upstream.
func (u upstream) Scan(from record.Offset) (exec.Input, error) {
	u.w.scanned = &reader{partition: u.w.inputs[0].partition, next: from, until: math.MaxInt64}
	return u.w.scanned, nil
}

// EndScan implements exec.Upstream.
func (u upstream) EndScan() { u.w.scanned = nil }
