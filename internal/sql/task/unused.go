package task

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/exec"
)

// A writer that delays its results is not idle, because it may hold rows. With IDLE_TIMEOUT its time runs with the
// clock instead, but only from its first row on. Until then it is unused, and may be idle.
//
// Its first input need not give a result, so no row tells the readers that this idleness has ended, and a barrier
// would confirm it. Therefore their rounds stay frequent, and barriers fail until the readers have had another.

// timesOut reports whether a writer delays its results, and has an IDLE_TIMEOUT.
func timesOut(w writer) bool { return exec.HasIdleTimeout(w.spec.Plan) }

// isUnused reports whether a mark is that of a writer which timesOut and has had no input.
func (w *writerState) isUnused(m *exec.WriterMark) bool {
	return timesOut(w.writer) && !slices.ContainsFunc(w.Tasks, func(t job.TaskDefinition) bool {
		return len(t.Sources) > 0 && m.Processed(IDOf(&t)) > t.Sources[0].Start
	})
}

// mayHaveUnusedWriters reports whether the idleness of the topic's writers can depend on an unused one.
func (x *writerIndex) mayHaveUnusedWriters(topic record.TopicID) bool {
	return slices.ContainsFunc(x.above([]record.TopicID{topic}), timesOut)
}

// noteUnused records which writers a survey has found unused and idle, and when one has ceased to be.
func (s *sampler) noteUnused(writers []*writerState) {
	var unused []job.ID
	for _, w := range writers {
		if timesOut(w.writer) && slices.ContainsFunc(marksOf(w), func(m exec.WriterMark) bool { return m.Idle }) {
			unused = append(unused, w.ID)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if slices.ContainsFunc(s.unused, func(id job.ID) bool { return !slices.Contains(unused, id) }) {
		s.heldUntil = s.kind.opts.Clock.Mono() + 2*unusedRoundInterval
	}
	s.unused = unused
}

// awaitsReaders reports whether readers may still take a writer for unused that no longer is.
func (s *sampler) awaitsReaders() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.kind.opts.Clock.Mono() < s.heldUntil
}
