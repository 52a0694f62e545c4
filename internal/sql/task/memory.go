package task

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// Memory implements job.Task.
func (t *task) Memory(free bool) (m job.TaskMemory) {
	if t.exec != nil {
		if free {
			t.exec.FreeBuffers()
		}
		m.Buffers = t.exec.BufferBytes()
	}
	if t.state != nil {
		m.State = t.state.counted
	}
	return m
}

// upkeepDelay returns how long the open state can do without a step.
func (s *state) upkeepDelay() time.Duration {
	if s.copy.Next() > s.copy.Flushed() || s.counted > smallStateBytes || s.working.Full() {
		return upkeepInterval
	}
	return restingInterval
}

// level3 implements exec.Level. It is safe for concurrent use.
type level3 struct {
	broker *broker.Broker
	// asking is set during a request. refused means that the last one met an unfinished upgrade.
	asking, refused atomic.Bool
}

func (l *level3) Reached() bool { return l.broker.FeatureLevel() >= member.Level3 }

func (l *level3) Request() {
	if !l.asking.Swap(true) {
		l.broker.RequireLevel(member.Level3, func(err error) {
			l.refused.Store(errors.Is(err, broker.ErrUpgradeUnfinished))
			l.asking.Store(false)
		})
	}
}

// stepTooLarge returns the task's error for exec.ErrStepTooLarge. A step that began below level 3 may be
// divisible at that level, so the task asks for it and tries again.
func (t *task) stepTooLarge(err error, hadLevel bool) error {
	if hadLevel || t.config.Plan.Stages[t.env.id.Stage].Window() == nil {
		return fmt.Errorf("%w, or raise the setting jobs.memory", err)
	}
	level := &t.env.kind.level
	if level.Request(); level.refused.Load() {
		return fmt.Errorf("%w, or finish the cluster's upgrade and RESUME the query", err)
	}
	return job.ErrReopen
}
