package mqttstore

import (
	"cmp"
	"sync"

	"github.com/polylog-mq/polylog/internal/broker/shard"
)

// then returns a callback that passes an error to fail, and otherwise calls next.
func then(fail func(error), next func()) func(error) {
	return func(err error) {
		if err != nil {
			fail(err)
			return
		}
		next()
	}
}

// inBatches runs an operation for all elements, batchSize at a time, and passes done the first error.
func inBatches[T any](all []T, run func(T, func(error)), done func(error)) {
	if len(all) == 0 {
		done(nil)
		return
	}
	n := min(len(all), batchSize)
	finished := shard.Gather(n, func(first error) {
		inBatches(all[n:], run, func(err error) { done(cmp.Or(first, err)) })
	})
	for _, element := range all[:n] {
		run(element, finished)
	}
}

// semaphore bounds the operations in flight, and starts the others in order of arrival.
type semaphore struct {
	mu             sync.Mutex
	limit, running int
	waiting        []func()
}

// run starts an operation now or later, and passes done its result.
func (s *semaphore) run(operation func(done func(error)), done func(error)) {
	start := func() {
		operation(func(err error) {
			done(err)
			s.startNext()
		})
	}
	s.mu.Lock()
	if s.running == s.limit {
		s.waiting = append(s.waiting, start)
		s.mu.Unlock()
		return
	}
	s.running++
	s.mu.Unlock()
	start()
}

func (s *semaphore) startNext() {
	s.mu.Lock()
	if len(s.waiting) == 0 {
		s.running--
		s.mu.Unlock()
		return
	}
	start := s.waiting[0]
	s.waiting[0], s.waiting = nil, s.waiting[1:]
	s.mu.Unlock()
	start()
}
