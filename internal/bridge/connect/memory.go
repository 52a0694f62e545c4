package connect

import (
	"context"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/lib/budget"
)

// sinkMemory is a sink task's part of the jobs' budget (ADR 37): the records of its latest Poll, and the
// connector's own buffers. It takes only spare memory and never waits, since a task can work with small
// polls and without buffers. It uses the pool for responses, for which no step waits, so it cannot
// hold up the commit that would free it. The zero value, for a node without a budget, grants everything.
type sinkMemory struct {
	client *budget.Client
	// task.mu guards the reservations.
	polled, buffers, encoder budget.Reservation
}

func (m *sinkMemory) open(b *budget.Budget, connector string) {
	if b != nil {
		m.client = b.Open("a task of the connector "+connector, nil, func() {}) // it awaits no client, and so never stalls
		m.polled, m.buffers = m.client.Answers.NewReservation(), m.client.Answers.NewReservation()
		m.encoder = m.client.Answers.NewReservation()
	}
}

func (m *sinkMemory) close() {
	if m.client != nil {
		m.client.Close()
	}
}

// offer reserves at most the given bytes for a Poll, and returns how many.
func (m *sinkMemory) offer(bytes int) int {
	switch {
	case m.client == nil:
		return bytes
	case m.client.Answers.Scarce():
		return 0
	}
	return m.polled.Offer(bytes)
}

// keep releases all of a Poll's reservation beyond the given bytes.
func (m *sinkMemory) keep(bytes int) { m.polled.Resize(min(bytes, m.polled.Size())) }

func (s *sinkRun) Reserve(bytes int) bool {
	m := &s.task.memory
	if m.client == nil {
		return true
	}
	s.task.mu.Lock()
	defer s.task.mu.Unlock()
	granted := !m.client.Answers.Scarce() && m.buffers.Offer(bytes) >= bytes
	if !granted {
		bytes = 0
	}
	m.buffers.Resize(bytes)
	return granted
}

// releaseMemory ends a run.
func (s *sinkRun) releaseMemory() {
	s.Reserve(0)
	s.withPoll(func(*poll) { s.task.memory.keep(0) })
}

// newEncoders returns the semaphore for plugin.SinkTask.Encode, or nil without a budget.
func newEncoders(b *budget.Budget) chan struct{} {
	if b == nil {
		return nil
	}
	return make(chan struct{}, max(b.Limit()/bytesPerEncoder, 1))
}

// Encode waits for a semaphore, not for the budget: the waiting tasks' polls may be what fills that.
func (s *sinkRun) Encode(ctx context.Context, bytes int, encode func() error) error {
	t := s.task
	if t.memory.client == nil {
		return encode()
	}
	select {
	case t.service.encoders <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	t.update(func(*shared) { t.memory.encoder.Resize(bytes) })
	defer func() {
		t.update(func(*shared) { t.memory.encoder.Release() })
		<-t.service.encoders
	}()
	return encode()
}

// Memory implements job.Task. Only a step can empty the lists of changes, so they must not count against the
// pool that steps wait for.
func (t *task) Memory(free bool) (held job.TaskMemory) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, c := range [...]*changes{&t.taken, &t.shared.pending} {
		if free && len(c.list) == 0 {
			*c = changes{}
		}
		held.State += c.size() + cap(c.bytes) - len(c.bytes)
	}
	held.Reserved = t.memory.polled.Size() + t.memory.buffers.Size() + t.memory.encoder.Size()
	if t.queue != nil {
		held.Urgency = job.Essential
	} else if !t.spec.Sink {
		held.Urgency = job.Urgent
	}
	return held
}
