package redis

import (
	"slices"
	"strings"
	"testing"
)

func TestLimitsOfPatterns(t *testing.T) {
	address, _ := serve(t)
	c := dial(t, address)
	name, wild := strings.Repeat("a", 2*maxInner)+"b", strings.Repeat("?", maxInner)
	c.expect(":1", "ZADD", name, "1", name)
	for _, command := range [][]string{{"KEYS"}, {"SCAN", "0", "MATCH"}, {"ZSCAN", name, "0", "MATCH"}, {"PUBSUB", "CHANNELS"}} {
		do := func(pattern string) string { return c.do(slices.Concat(command, []string{pattern})...) }
		for _, pattern := range []string{"*" + wild + wild + "b", "*" + wild[1:] + "b*"} {
			if got := do(pattern); got != do("*") || got[0] != '*' {
				t.Errorf("%s with %d bytes: %.80s", command[0], len(pattern), got)
			}
		}
		for _, pattern := range []string{"*" + wild + "b*", strings.Repeat("a", maxPattern+1)} {
			if got := do(pattern); got != "-"+errLongPattern {
				t.Errorf("%s with %d bytes: %.80s", command[0], len(pattern), got)
			}
		}
	}
	c.expect("-"+errLongPattern, "CONFIG", "GET", "save", strings.Repeat("?", maxPattern))
}
