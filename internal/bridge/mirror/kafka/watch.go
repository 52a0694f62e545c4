package kafka

import (
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// unwatchedTime is half the time after which an idle connection is closed.
const unwatchedTime = 15 * time.Second

// watch counts broken connections. A restart of the source breaks them all, and kgo hides that by connecting again.
type watch struct {
	mu     sync.Mutex
	count  uint64
	lastAt time.Time
}

// OnBrokerE2E implements kgo.HookBrokerE2E.
func (w *watch) OnBrokerE2E(_ kgo.BrokerMetadata, _ int16, e kgo.BrokerE2E) {
	if e.Err() != nil {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.count++
	}
}

// Interruptions implements source.Watcher. A long pause between two calls counts too, since no connection may
// have been open to break.
func (s *Source) Interruptions() uint64 {
	w := &s.watch
	w.mu.Lock()
	defer w.mu.Unlock()
	if time.Since(w.lastAt) > unwatchedTime {
		w.count++
	}
	w.lastAt = time.Now()
	return w.count
}
