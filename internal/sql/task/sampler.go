package task

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/exec"
)

// sampler asks the writers of one topic on behalf of all its readers at this node. It runs one round and one
// barrier at a time, and has no timer without readers.
type sampler struct {
	kind  *Kind
	topic record.TopicID
	// cleared is an index whose deleted jobs can no longer write to the topic, or nil.
	cleared atomic.Pointer[writerIndex]
	latest  atomic.Pointer[exec.Round]

	mu      sync.Mutex
	readers []*sourceRounds
	// begun counts the rounds. requested means that a reader waits for the next one.
	begun              uint64
	running, requested bool
	timer              clock.Timer
	// endedAt and changedAt are the monotonic times of the last round, and of the last that woke the readers.
	endedAt, changedAt time.Duration
	// waiters wait for the next barrier.
	waiters   []func([]record.Offset, error)
	inBarrier bool
	// unused has the writers that the last survey found unused. Barriers fail before the monotonic time heldUntil.
	unused    []job.ID
	heldUntil time.Duration
}

func (k *Kind) samplerOf(topic record.TopicID) *sampler {
	k.mu.Lock()
	defer k.mu.Unlock()
	s := k.samplers[topic]
	if s == nil {
		maps.DeleteFunc(k.samplers, func(id record.TopicID, _ *sampler) bool { return k.opts.Broker.Jobs.Topic(id) == nil })
		s = &sampler{kind: k, topic: topic}
		k.samplers[topic] = s
	}
	return s
}

// hasWriters reports whether a topic has a writer, or had one while this node followed it.
func (k *Kind) hasWriters(topic record.TopicID) bool {
	if len(k.writers().bySink[topic]) > 0 {
		return true
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.samplers[topic] != nil
}

func (s *sampler) add(f *sourceRounds) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.readers = append(s.readers, f)
	s.schedule()
}

func (s *sampler) remove(f *sourceRounds) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.readers = slices.DeleteFunc(s.readers, func(other *sourceRounds) bool { return other == f })
	if len(s.readers) == 0 {
		s.schedule()
	}
}

// request is exec.Upstream.Request.
func (s *sampler) request() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.requested {
		s.requested = true
		s.schedule()
	}
	return s.begun + 1
}

// schedule sets the timer for the next round. Rounds become rare while they bring no news: a reader that gets
// rows asks for one, and no result depends on an old round's idleness. s.mu is held.
func (s *sampler) schedule() {
	if s.timer != nil {
		s.timer.Stop()
	}
	if s.running || len(s.readers) == 0 || s.kind.closed.Load() {
		return
	}
	interval := min(max((s.endedAt-s.changedAt)/4, roundInterval), quietRoundInterval)
	if last := s.latest.Load(); s.requested {
		interval = roundInterval
	} else if last != nil && last.Idle {
		interval = idleRoundInterval
		if s.kind.index.Load().mayHaveUnusedWriters(s.topic) {
			interval = unusedRoundInterval
		}
	}
	c := s.kind.opts.Clock
	s.timer = c.AfterFunc(max(s.endedAt+interval-c.Mono(), 0), s.runRound)
}

func (s *sampler) runRound() {
	s.mu.Lock()
	if s.running { // the timer was stopped too late
		s.mu.Unlock()
		return
	}
	requested, complete := s.requested, slices.ContainsFunc(s.readers, func(f *sourceRounds) bool { return f.source.Timestamp != nil })
	s.begun, s.running, s.requested = s.begun+1, true, false
	s.mu.Unlock()
	s.survey(complete, func(r *exec.Round, err error) {
		for _, f := range s.endRound(r, requested, err) {
			f.chain.wake()
		}
	})
}

// endRound returns the readers to wake.
func (s *sampler) endRound(r *exec.Round, requested bool, err error) []*sourceRounds {
	s.mu.Lock()
	defer s.mu.Unlock()
	defer s.schedule()
	s.running, s.endedAt = false, s.kind.opts.Clock.Mono()
	if err != nil {
		s.requested = true
		return nil
	}
	r.Number = s.begun
	if last := s.latest.Swap(r); !requested && last != nil && last.Writers == r.Writers && last.Time == r.Time &&
		last.Idle == r.Idle && last.Complete == r.Complete && last.Untimed == r.Untimed {
		return nil
	}
	s.changedAt = s.endedAt
	return slices.Clone(s.readers)
}

// barrier passes done the topic's ends, which are read-only, once its writers have processed and delivered the
// input that their chains had before the call. Errors: errHeld, errOutdated.
func (s *sampler) barrier(done func([]record.Offset, error)) {
	s.mu.Lock()
	first := !s.inBarrier
	s.waiters, s.inBarrier = append(s.waiters, done), true
	s.mu.Unlock()
	if first {
		s.runBarrier()
	}
}

func (s *sampler) runBarrier() {
	s.mu.Lock()
	waiters := s.waiters
	s.waiters, s.inBarrier = nil, len(waiters) > 0
	s.mu.Unlock()
	if len(waiters) == 0 {
		return
	}
	s.survey(true, func(r *exec.Round, err error) {
		if err == nil && (!r.Complete || s.awaitsReaders()) {
			err = errHeld
		}
		for _, done := range waiters {
			done(r.Ends, err)
		}
		s.kind.opts.Clock.AfterFunc(firstPollDelay, s.runBarrier) // the tasks of a stage ask at about the same time
	})
}
