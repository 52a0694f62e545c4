package task

import (
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/job"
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
