package report

import (
	"fmt"
	"time"
)

// Extent describes how long a run measures.
type Extent struct {
	Rounds           int
	Duration, Warmup time.Duration // measured time of a round, and unmeasured time before it
	FirstWarmup      time.Duration // minimum warm-up of a server on its first line
	Budget           time.Duration // time for all lines; 0 means no limit
	Partial          []string      // flags that make the run less than a full one
}

// String describes the method for the report's page.
func (e Extent) String() string {
	return fmt.Sprintf("each server is warmed up on each line until it stops getting faster (at least %v on the first line of each kind), "+
		"then measured in %d alternating rounds of %v, each after %v unmeasured", e.FirstWarmup, e.Rounds, e.Duration, e.Warmup)
}
