package backup

import (
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/store/bucket"
	"github.com/polylog-mq/polylog/internal/testkit/buckettest"
	"github.com/polylog-mq/polylog/internal/testkit/crashfs"
)

// skipPauses ends the pause after a failed call at once, and leaves all other timers to its Clock.
type skipPauses struct {
	clock.Clock
	failed bool
}

func (c *skipPauses) AfterFunc(d time.Duration, f func()) clock.Timer {
	if c.failed {
		c.failed = false
		return clock.System().AfterFunc(0, f)
	}
	return c.Clock.AfterFunc(d, f)
}

func TestVerifyAndRestoreThroughAFailingBucket(t *testing.T) {
	w := newWorld(t)
	w.options.RetryFor = OperatorRetry
	n := w.start(crashfs.New())
	n.create("t", 1)
	n.cut()
	n.write("t", "a")
	n.cut()
	// Every call fails twice and then succeeds. The marker is exempt, because it is read within other calls.
	attempts, quick := map[buckettest.Call]int{}, &skipPauses{Clock: w.clock}
	w.bucket.SetFaults(func(c buckettest.Call) buckettest.Fault {
		attempts[c]++
		if attempts[c]%3 == 0 || strings.Contains(c.Key, "marker") {
			return buckettest.Fault{}
		}
		quick.failed = true
		return buckettest.Fault{Err: bucket.ErrUnavailable}
	})
	n.backup.o.Clock = quick
	n.wantWhole()
	_, err := n.backup.lookForForeign(t.Context())
	w.must(err)
	n.halt()

	r, err := PlanRestore(t.Context(), RestoreOptions{
		URL:       testURL,
		Bucket:    w.bucket,
		Clock:     quick,
		Logger:    quiet,
		TakeOver:  true,
		Downloads: 1,
	})
	w.must(err)
	fs := crashfs.New()
	st := w.openStore(fs)
	w.must(r.Run(t.Context(), st))
	w.must(st.Close())
	w.bucket.SetFaults(nil)
	w.start(fs).wantValues("t", "a")
}
