package harness

import (
	"fmt"
	"strings"
	"testing"
)

// A panic is found even if it is split between writes and has since left the log's tail.
func TestTailRemembersAPanic(t *testing.T) {
	for _, line := range []string{"panic: boom", "fatal error: out of memory", `level=ERROR msg="recovered from a panic" path=/`} {
		var log tail
		fmt.Fprint(&log, "level=INFO msg=started topic=panic\n"+line[:4])
		if log.panicked() != "" {
			t.Fatalf("found %q", log.panicked())
		}
		fmt.Fprintln(&log, line[4:])
		for range 10 {
			fmt.Fprintln(&log, strings.Repeat("x", tailBytes))
		}
		if found := log.panicked(); found == "" || !strings.Contains(line, found) {
			t.Errorf("found %q of %q", found, line)
		}
	}
}
