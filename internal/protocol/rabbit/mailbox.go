package rabbit

import "sync"

// mailbox carries functions from other goroutines to the reader, and the broker replies that
// the reader waits for.
type mailbox struct {
	mu         sync.Mutex // guards m.posted
	posted     []func()
	wakeReader func() // wakes the reader to run posted functions

	answer   chan struct{} // see await
	answered func()        // sends on m.answer; allocated once, since m.await is called often
}

// Post schedules fn on the reader. Any goroutine may call it.
func (m *mailbox) Post(fn func()) {
	m.mu.Lock()
	m.posted = append(m.posted, fn)
	m.mu.Unlock()
	m.wakeReader()
}

// runPosted runs the posted functions, and reports whether there were any.
func (m *mailbox) runPosted() bool {
	m.mu.Lock()
	fns := m.posted
	m.posted = nil
	m.mu.Unlock()
	for _, fn := range fns {
		fn()
	}
	return len(fns) > 0
}

// await runs the given function and blocks until that function's callback is called, which must
// happen exactly once.
func (m *mailbox) await(start func(done func())) {
	start(m.answered)
	<-m.answer
}
