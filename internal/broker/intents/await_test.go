package intents

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/clock"
)

func TestAWaitLastsWhileATransactionProgresses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := &Intents{node: shard.NewNode(shard.NodeOptions{Clock: clock.System()})}
		var ends atomic.Int32
		w := x.newWait(func() { ends.Add(1) })
		after := func(d time.Duration, want int32) {
			t.Helper()
			<-time.After(d)
			if synctest.Wait(); ends.Load() != want {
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
