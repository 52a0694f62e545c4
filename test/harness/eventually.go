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
	limit, tick := time.After(patience), time.Tick(50*time.Millisecond)
	for err := attempt(); err != nil; err = attempt() {
		select {
		case <-tick:
		case <-limit:
			t.Fatalf("still after %s: %v", patience, err)
		}
	}
}
