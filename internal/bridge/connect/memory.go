package connect

import "github.com/polylog-mq/polylog/internal/lib/budget"

// sinkMemory is a sink task's part of the memory budget (ADR 37): the records of its latest Poll, and the
// connector's own buffers. It takes only spare memory and never waits, since a task can work with small
// polls and without buffers. It uses the pool for responses, for which no step waits, so it cannot
// hold up the commit that would free it. The zero value, for a node without a budget, grants everything.
type sinkMemory struct {
	client *budget.Client
	// polled is guarded by task.mu. buffers belongs to the connector's goroutine.
	polled, buffers budget.Reservation
}

func (m *sinkMemory) open(b *budget.Budget, connector string) {
	if b != nil {
		m.client = b.Open("a task of the connector "+connector, nil, func() {}) // it awaits no client, and so never stalls
		m.polled, m.buffers = m.client.Answers.NewReservation(), m.client.Answers.NewReservation()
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
