package mirror

import (
	"errors"
	"testing"
)

func TestSummarize(t *testing.T) {
	for text, want := range map[string]string{"a": "a", "1 failed\na": "1 failed; a", "3 failed\na\nb\nc": "3 failed; a; and 2 more"} {
		if got := summarize(errors.New(text)); got != want {
			t.Errorf("%q becomes %q, want %q", text, got, want)
		}
	}
}
