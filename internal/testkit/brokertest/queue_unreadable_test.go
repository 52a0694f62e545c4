package brokertest

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/store"
	"github.com/polylog-mq/polylog/internal/testkit/crashfs"
)

// A queue resumes delivery after a read error, even if no publish or settle wakes it.
func TestAQueueResumesAfterAReadError(t *testing.T) {
	var failing atomic.Bool
	mem := crashfs.New()
	fs := errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if failing.Load() && op.Kind == errorfs.OpFileReadAt && !strings.Contains(op.Path, "checkpoint") {
			return errorfs.ErrInjected
		}
		return nil
	}))
	n := Start(t, Options{FS: fs, Mem: mem, Store: func(o *store.Options) { o.TailBytes = 16 << 10 }})
	q := n.CreateQueue("q")
	for range 1000 { // the first records are evicted from the cache
		mustPublish(t, n, q, strings.Repeat("x", 2000))
	}
	failing.Store(true)
	work(t, n, q, func(s *queues.ConsumerSpec) { s.Credit = 1 })
	n.Advance(5 * time.Second)
	want(t, "while reads fail", counts(q), "ready 1000 unacked 0")
	failing.Store(false)
	n.Advance(5 * time.Second)
	want(t, "afterwards", counts(q), "ready 999 unacked 1")
}
