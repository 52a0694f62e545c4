package runner

import (
	"context"
	"fmt"
	"time"

	"github.com/polylog-mq/polylog/bench/report"
)

const (
	// warmupStep is the duration of one step of a warm-up.
	warmupStep = time.Second
	// minWindow is the smallest number of steps that are averaged to detect a trend.
	minWindow = 2
	// tolerance is the factor by which a server must improve to count as still getting faster.
	tolerance = 1.03
	// idleCompiler is the share of one core below which a JVM's compilers count as finished.
	idleCompiler = 0.1
)

// improving reports whether a server may still be getting faster: its rate is rising, or its
// median latency is falling, which is the only sign under a load with a fixed rate. It compares
// the last third of the steps with the third before. The windows grow with the warm-up, so a
// slow, steady rise is not mistaken for a plateau.
func improving(steps []report.Sample) bool {
	window := max(minWindow, len(steps)/3)
	if len(steps) < 2*window {
		return true
	}
	sum := func(steps []report.Sample) (rate, latency float64) {
		for _, s := range steps {
			if s.Seconds > 0 {
				rate += s.PerSecond()
			}
			latency += float64(s.Latency.P50)
		}
		return rate, latency
	}
	split := len(steps) - window
	oldRate, oldLatency := sum(steps[split-window : split])
	rate, latency := sum(steps[split:])
	return rate > oldRate*tolerance || latency*tolerance < oldLatency
}

// compiling reports whether a JVM was still compiling in the last steps. With few cores its rate can be flat
// for minutes meanwhile, far below what it reaches later.
func compiling(steps []report.Sample) bool {
	var compiled, elapsed float64
	for _, s := range steps[max(len(steps)-2*minWindow, 0):] {
		compiled, elapsed = compiled+s.CompileSeconds, elapsed+max(s.Seconds, warmupStep.Seconds())
	}
	return compiled > idleCompiler*elapsed
}

// warm runs work in steps until the server stops getting faster and compiling. On its first line,
// and on a line with NewCode, a server is warmed for at least -first-warmup.
// If -max-warmup or the line's share of -budget ends the warm-up, the report becomes partial.
func (r *run) warm(ctx context.Context, name string, work Load, t Target, expired func() bool) error {
	o, began := r.options, r.now()
	var least time.Duration
	if !r.warmed[t.Server] {
		least, r.warmed[t.Server] = o.FirstWarmup*time.Duration(max(1, t.warmupFactor)), true
	}
	t.Warmup, t.Duration = 0, warmupStep
	var steps []report.Sample
	for improving(steps) || compiling(steps) || r.now().Sub(began) < least {
		if r.now().Sub(began) >= o.maxWarmup || expired() {
			r.report.Disqualify("a warm-up was cut short")
			r.report.Note("%s on %s: the warm-up was cut short after %d steps", name, t.Column, len(steps))
			break
		}
		s, err := r.step(ctx, name, work, t, fmt.Sprint("warm-up ", len(steps)+1))
		if err != nil {
			return fmt.Errorf("warm-up: %w", err)
		}
		steps = append(steps, s)
	}
	r.report.AddWarmup(name, t.Column, steps)
	return nil
}
