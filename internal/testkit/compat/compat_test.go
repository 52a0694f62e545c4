package compat

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// failures collects a test's failure messages.
type failures struct {
	testing.TB
	said []string
}

func (f *failures) Helper() {}
func (f *failures) Errorf(format string, args ...any) {
	f.said = append(f.said, fmt.Sprintf(format, args...))
}

func TestKeep(t *testing.T) {
	path := filepath.Join(t.TempDir(), "list.txt")
	Keep(t, path, []string{"b", "a"}, true)
	Keep(t, path, []string{"a", "b"}, false)
	f := &failures{TB: t}
	Keep(f, path, []string{"b", "c"}, false)
	if got := strings.Join(f.said, "\n"); len(f.said) != 2 || !strings.HasPrefix(got, "a is gone") || !strings.Contains(got, "\nc is new") {
		t.Errorf("it says %s", got)
	}
	Keep(f, path, []string{"c"}, true)
	if text, err := os.ReadFile(path); string(text) != "a\nb\nc\n" || err != nil {
		t.Errorf("the list is %q, %v", text, err)
	}
}
