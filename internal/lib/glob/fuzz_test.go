package glob

import (
	"strings"
	"testing"
)

func FuzzMatch(f *testing.F) {
	f.Add(`a*[^z-x\]]?*\*[b`, "a-cd*b")
	f.Add("*"+strings.Repeat("a?", 40)+"*", strings.Repeat("ab", 41))
	f.Fuzz(func(t *testing.T, pattern, name string) {
		if got := Compile(pattern).Match(name); got != naiveMatch(pattern, name) {
			t.Errorf("got %v, unlike the naive matcher", got)
		}
	})
}
