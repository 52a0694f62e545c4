package link

import "context"

// Throttle limits duplicates at a destination that fans out. If one queue there refuses a message, each retry adds a
// copy of it, or of the messages behind it, to the other queues. So after a refusal, a session with confirms sends one
// message at a time, and only while the destination has room. A Throttle is used by one session after another.
type Throttle struct {
	// HasRoom reports whether the destination is likely to accept a message. It may block until ctx is done.
	HasRoom func(ctx context.Context) bool
	// left is the number of messages that are still to be sent one at a time.
	left int
}

// Start records a refusal. The owner calls it between sessions, if the destination is full or has closed the channel.
func (t *Throttle) Start() { t.left = throttledMessages }

// holdBack delays the next publish after a refusal. flush writes the earlier ones.
func (s *Session) holdBack(ctx context.Context, flush func()) {
	t := s.Throttle
	if t != nil && t.left > 0 {
		flush()
		s.awaitSettled()
	}
	if s.pause() {
		flush()
		sleep(ctx, refusedPause)
		if t != nil {
			t.Start()
		}
	}
	if t == nil || t.left == 0 {
		return
	}
	t.left--
	for s.awaitSettled() && ctx.Err() == nil && !t.HasRoom(ctx) {
		t.Start()
		sleep(ctx, roomInterval)
	}
}
