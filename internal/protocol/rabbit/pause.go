package rabbit

import "github.com/polylog-mq/polylog/internal/lib/atomicptr"

// This file lets a protocol send messages of its own ahead of a channel's deliveries, at the client's pace.

// Pause holds back the deliveries from queues until Resume, also those that are in transit.
func (ch *Channel) Pause() {
	ch.mu.Lock()
	ch.paused = true
	ch.setLimitLocked(ch.limit)
	ch.mu.Unlock()
}

// Resume ends a pause, if any, and sets the limit of SetSharedPrefetch.
func (ch *Channel) Resume(limit int) {
	ch.mu.Lock()
	ch.paused = false
	ch.setLimitLocked(limit)
	ch.mu.Unlock()
	ch.grantCredit()
}

// WhenWritable posts fn once the client has read enough to be given more. It replaces a function that still waits.
func (s *Client) WhenWritable(fn func()) {
	atomicptr.Store(&s.writable, &fn)
	s.out.wakeWriter()
}

func (s *Client) notifyWritable() {
	if fn := atomicptr.Load(&s.writable); fn != nil && atomicptr.CompareAndSwap(&s.writable, fn, nil) {
		s.Post(*fn)
	}
}
