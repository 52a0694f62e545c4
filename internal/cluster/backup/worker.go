package backup

import (
	"context"
	"sync"
)

// worker is a part of the backup whose state belongs to one goroutine at a time. Other goroutines
// pass it functions.
type worker struct {
	wake chan struct{}

	mu     sync.Mutex
	inbox  []func()
	closed bool
}

func newWorker() *worker { return &worker{wake: make(chan struct{}, 1)} }

// later lets the worker's next step run f. After close it returns false, and f never runs.
func (w *worker) later(f func()) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.closed {
		w.inbox = append(w.inbox, f)
		w.signal()
	}
	return !w.closed
}

func (w *worker) runInbox() bool {
	w.mu.Lock()
	inbox := w.inbox
	w.inbox = nil
	w.mu.Unlock()
	for _, f := range inbox {
		f()
	}
	return len(inbox) > 0
}

// signal asks for a step.
func (w *worker) signal() {
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

// close runs the functions that are waiting, and refuses all later ones.
func (w *worker) close() {
	w.mu.Lock()
	w.closed = true
	w.mu.Unlock()
	w.runInbox()
}

// drive calls a worker's step whenever there may be work, until ctx is done.
func (b *Backup) drive(ctx context.Context, w *worker, step func(context.Context) bool) {
	poll := b.o.Clock.AfterFunc(pollInterval, w.signal)
	defer poll.Stop()
	for ctx.Err() == nil {
		poll.Stop()
		changed := b.meta.WatchBackup()
		if step(ctx) {
			continue
		}
		if b.enabled() {
			poll.Reset(pollInterval)
		}
		select {
		case <-ctx.Done():
		case <-changed:
		case <-w.wake:
		}
	}
}
