package runner

import (
	"context"
	"fmt"
	"slices"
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
	// surprise is the factor by which all rounds must beat a warm-up to show that it ended too early.
	surprise = 1.2
)

// improving reports whether a server may still be getting faster: its rate is rising, or its
// median latency is falling, which is the only sign under a load with a fixed rate. It compares
// the last third of the steps with the third before. The windows grow with the warm-up, so a
// slow, steady rise is not mistaken for a plateau.
func improving(steps []report.Sample) bool {
	window := windowOf(steps)
	if len(steps) < 2*window {
		return true
	}
	split := len(steps) - window
	oldRate, oldLatency := mean(steps[split-window : split])
	rate, latency := mean(steps[split:])
	return rate > oldRate*tolerance || latency*tolerance < oldLatency
}

func windowOf(steps []report.Sample) int { return max(minWindow, len(steps)/3) }

// mean returns the average rate and the average median latency of at least one step.
func mean(steps []report.Sample) (rate, latency float64) {
	for _, s := range steps {
		if s.Seconds > 0 {
			rate += s.PerSecond()
		}
		latency += float64(s.Latency.P50)
	}
	return rate / float64(len(steps)), latency / float64(len(steps))
}

// endedEarly reports whether a cell's rounds show that its server was not warm. A few slow steps on
// a noisy machine look like a plateau, and only later measurements can tell the difference.
func (c *cell) endedEarly() bool {
	if c.err != nil || c.expected == 0 {
		return false
	}
	return !slices.ContainsFunc(c.samples, func(s report.Sample) bool {
		return s.Seconds == 0 || s.PerSecond() <= c.expected*surprise
	})
}

// resumeWarmups continues the warm-ups that ended early, and reports whether there were any. The
// rounds of all servers then count as warm-up steps, because ratios are computed per round.
func (r *run) resumeWarmups(ctx context.Context, l Line, cells []*cell, expired func() bool) bool {
	if expired() || !slices.ContainsFunc(cells, (*cell).endedEarly) {
		return false
	}
	for _, c := range cells {
		if c.err != nil {
			continue
		}
		early := c.endedEarly()
		rate, _ := mean(c.samples)
		r.report.AddWarmup(l.Name, c.Column, c.samples)
		c.steps, c.samples = append(c.steps, c.samples...), nil
		if early {
			c.err = r.warm(ctx, l, c, expired)
		}
		// A round can be faster than a step for other reasons, such as its unmeasured start.
		c.expected = max(c.expected, rate)
	}
	return true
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

// warm runs a line in steps until the server stops getting faster and compiling. On its first line,
// and on a line with NewCode, a server is warmed for at least -first-warmup.
// If -max-warmup or the line's share of -budget ends the warm-up, the report becomes partial.
func (r *run) warm(ctx context.Context, l Line, c *cell, expired func() bool) error {
	o, began := r.options, r.now()
	t, work := c.Target, c.work
	if l.WarmWith != nil {
		work = l.WarmWith
	}
	var least time.Duration
	if !r.warmed[t.Server] {
		least, r.warmed[t.Server] = o.FirstWarmup*time.Duration(max(1, t.warmupFactor)), true
	}
	t.Warmup, t.Duration = 0, warmupStep
	steps := c.steps
	for improving(steps) || compiling(steps) || r.now().Sub(began) < least {
		if r.now().Sub(began) >= o.maxWarmup || expired() {
			r.report.Disqualify("a warm-up was cut short")
			r.report.Note("%s on %s: the warm-up was cut short after %d steps", l.Name, t.Column, len(steps))
			break
		}
		s, err := r.step(ctx, l.Name, work, t, fmt.Sprint("warm-up ", len(steps)+1))
		if err != nil {
			return fmt.Errorf("warm-up: %w", err)
		}
		steps = append(steps, s)
	}
	r.report.AddWarmup(l.Name, t.Column, steps[len(c.steps):])
	c.steps = steps
	if l.WarmWith == nil && len(steps) >= minWindow {
		c.expected, _ = mean(steps[len(steps)-windowOf(steps):])
	}
	return nil
}
