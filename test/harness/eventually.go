package harness

import (
	"testing"
	"time"
)

// patience bounds how long Eventually tries; a test that runs into it has failed.
const patience = 2 * time.Minute

// Eventually repeats attempt until it returns nil.
func Eventually(t testing.TB, attempt func() error) {
	t.Helper()
	EventuallyEvery(t, 50*time.Millisecond, attempt)
}

// EventuallyEvery is Eventually with a given interval, for attempts that are expensive.
func EventuallyEvery(t testing.TB, interval time.Duration, attempt func() error) {
	t.Helper()
	limit, tick := time.After(patience), time.Tick(interval)
	for err := attempt(); err != nil; err = attempt() {
		select {
		case <-tick:
		case <-limit:
			t.Fatalf("still after %s: %v", patience, err)
		}
	}
}
