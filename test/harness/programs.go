package harness

import (
	"os"
	"testing"
)

// Missing ends a test that lacks an outside program: it fails if CI is set, and skips otherwise.
func Missing(t testing.TB, format string, args ...any) {
	t.Helper()
	if os.Getenv("CI") != "" {
		t.Fatalf(format, args...)
	}
	t.Skipf(format, args...)
}
