//go:build linux

package lifecycle

import (
	"fmt"
	"strings"
	"sync"
	"testing"
)

// recorder is a test that remembers its current event and its first failure, which the servers' logs
// would otherwise push out of sight. It is safe for concurrent use.
type recorder struct {
	*testing.T
	mu           sync.Mutex
	event, cause string
}

// begin announces an event.
func (r *recorder) begin(event string) {
	r.Helper()
	r.Logf("%s ...", event)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.event = event
}

// Errorf is that of testing.T.
func (r *recorder) Errorf(format string, args ...any) {
	r.Helper()
	r.T.Errorf(format, args...)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.cause == "" {
		r.cause = fmt.Sprintf(format, args...)
	}
}

// Fatalf is that of testing.T.
func (r *recorder) Fatalf(format string, args ...any) {
	r.Helper()
	r.Errorf(format, args...)
	r.FailNow()
}

// Fatal is that of testing.T.
func (r *recorder) Fatal(args ...any) {
	r.Helper()
	r.Fatalf("%s", fmt.Sprint(args...))
}

// String names the test, its event and its first failure.
func (r *recorder) String() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return fmt.Sprintf("%s failed at the event %q: %.1500s", r.Name(), r.event, r.cause)
}

// failures collects a summary of each failed cluster. It is safe for concurrent use.
type failures struct {
	mu        sync.Mutex
	summaries []string
}

func (f *failures) add(summary string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.summaries = append(f.summaries, summary)
}

func (f *failures) print(t *testing.T) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.summaries) > 0 {
		t.Log(strings.Join(f.summaries, "\n"))
	}
}
