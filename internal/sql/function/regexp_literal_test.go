package function

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// Skipping to a required literal finds the same match as a search from the start.
func TestFindFirstEqualsPlainSearch(t *testing.T) {
	parts := []string{
		"ab", "b", "é", "=", "\uFFFD", "(&|^)", "(ab)+", "(?:a|é=)", "(?i:AB)", "[^&]*", "[aé]", ".", "a?", "(b=)?", "b{2}",
		`\b`, `\B`, "$", "(?m:^)", "|",
	}
	pieces := []string{"ab", "a", "b", "B", "é", "=", "&", "\n", "\xc3", "\xa9", "😀", "zzzzzzzz"}
	rng := rand.New(rand.NewPCG(1, 2))
	join := func(from []string, most int) string {
		var b strings.Builder
		for range 1 + rng.IntN(most) {
			b.WriteString(from[rng.IntN(len(from))])
		}
		return b.String()
	}
	for range 2000 {
		pattern := join(parts, 4)
		re, err := compileRegexp(pattern)
		if err != nil {
			t.Fatalf("%q: %v", pattern, err)
		}
		for range 20 {
			text := []byte(join(pieces, 20))
			if got, want := re.findFirst(text), re.first.FindSubmatchIndex(text); !slices.Equal(got, want) {
				t.Fatalf("%q in %q: the match is %v, want %v", pattern, text, got, want)
			}
		}
	}
}
