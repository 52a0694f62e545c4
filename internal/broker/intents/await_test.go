package intents

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/clock"
)

func TestAWaitLastsWhileATransactionProgresses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var ends atomic.Int32
		w := newWait(clock.System(), func() { ends.Add(1) })
		after := func(d time.Duration, want int32) {
			t.Helper()
			<-time.After(d)
			synctest.Wait()
			if ends.Load() != want {
				t.Fatalf("the wait has ended %d times, want %d", ends.Load(), want)
			}
		}
		for range 3 {
			after(StallTime-time.Second, 0)
			w.progress()
		}
		after(StallTime, 1)
		w.end()
		after(StallTime, 1)
	})
}
