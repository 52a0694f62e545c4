package regex

import (
	"errors"
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"
)

func TestMatch(t *testing.T) {
	for _, c := range []struct {
		text    string
		yes, no []string // separated by blanks
	}{
		{`^orders\.`, []string{"orders.eu"}, []string{"orders", "my.orders.eu"}},
		{`^(?!amq\.).*`, []string{"q", "", "xamq.gen", "amq"}, []string{"amq.gen-1"}},
		{`^(?!(amq\.|mqtt-|.*\.dlq$)).+$`, []string{"work", "amq", "a.dlq.b"}, []string{"amq.x", "mqtt-7", "work.dlq"}},
		{`^(?=.*eu)(?=.*prod)`, []string{"eu.prod", "prod-eu"}, []string{"eu", "prod"}},
		{`.*(?<!\.dlq)$`, []string{"work", "work.dlq2"}, []string{"work.dlq", ".dlq"}},
		{`(?<=^|\.)high(?=\.|$)`, []string{"high", "a.high.b"}, []string{"ahigh", "a.highest"}},
		{`(?i)^(?!AMQ\.)`, []string{"q"}, []string{"amq.x", "AmQ.x"}},
		{`^(?i:(?!AMQ))(?!tmp)`, []string{"TMP"}, []string{"amq", "tmp"}},
		{`^(?:(?i)(?!a))(?!b)`, []string{"B"}, []string{"A", "b"}},
		{`^((?!dead).)*$`, []string{"live.queue"}, []string{"live.dead", "dead"}},
		{`^(?!a(?!b))`, []string{"ab", "b"}, []string{"a", "ac"}},
		{`^[(?!)]+$`, []string{"(?!)"}, []string{"a"}},
		{`^[](?=]$`, []string{"]", "="}, []string{"a"}},
		{`^\(?!$`, []string{"(!", "!"}, []string{"?"}},
		{`^\Q(?!\E(?!x)`, []string{"(?!", "(?!y"}, []string{"(?!x", "a"}},
		{`^(?!ä)\w*`, []string{"a"}, []string{"ä", "äa"}},
		{`^a\.(?!.*secret)`, []string{"a.\x9e"}, []string{"a.\x9e.secret"}},
		{`x|(?!a)b`, []string{"b", "ax"}, []string{"a"}},
		{`^[[:alpha:])]+(?!\d)$`, []string{"ab)"}, []string{"1"}},
	} {
		p, err := Compile(c.text)
		if err != nil {
			t.Errorf("%s: %v", c.text, err)
			continue
		}
		for _, name := range c.yes {
			if !p.Match(name) {
				t.Errorf("%s does not match %q", c.text, name)
			}
		}
		for _, name := range c.no {
			if p.Match(name) {
				t.Errorf("%s matches %q", c.text, name)
			}
		}
	}
}

func TestInvalid(t *testing.T) {
	for _, text := range []string{
		`(`, `(?!a`, `(?!(a)`, `(?!*)`, `(a)\1`, `[a`, `a\`, `(?!a)` + string(mark), strings.Repeat("(?!", 9) + strings.Repeat(")", 9),
	} {
		if _, err := Compile(text); !errors.Is(err, ErrInvalid) {
			t.Errorf("%s: %v", text, err)
		}
	}
}

// Expressions with catastrophic backtracking terminate. A match that exceeds the step limit is
// no match, even if negated.
func TestCost(t *testing.T) {
	name := strings.Repeat("a", 255)
	p, err := Compile(`^(?!b)(a*)*(a*)*c`)
	if err != nil || p.Match(name) {
		t.Error(err)
	}
	for _, text := range []string{`(?!b)(a{0,200}){200}c`, `^(?!(a{0,200}){200}c)`} {
		if p, err := Compile(text); err == nil && p.Match(name) {
			t.Errorf("%s matches after too many steps", text)
		}
	}
}

// TestAgainstRegexp compares the look-around matcher with package regexp, on random expressions
// with an added look-around that is always true.
func TestAgainstRegexp(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	parts := []string{"a", "b", "ab", ".", "[ab]", "[^a]", "(a|b)", "(?:ab|b)*", "a+", "b?", "^", "$", "|", `\b`, "(a|)", "ä", "(?i)B", "a{2}"}
	names := []string{"", "a", "b", "ab", "ba", "aab", "abab", "äb", "a.b", "bbaa", "B"}
	always := []string{"(?=)", "(?!c)", "(?<!c)", "(?<=)"}
	for range 5000 {
		var text, plain strings.Builder
		for range 1 + rng.IntN(5) {
			part := parts[rng.IntN(len(parts))]
			plain.WriteString(part)
			text.WriteString(always[rng.IntN(len(always))] + part)
		}
		re, err := regexp.Compile(plain.String())
		if err != nil {
			continue
		}
		p, err := Compile(text.String())
		if err != nil {
			t.Fatalf("%s: %v", text.String(), err)
		}
		for _, name := range names {
			if got, want := p.Match(name), re.MatchString(name); got != want {
				t.Fatalf("%s matches %q: %v, want %v", text.String(), name, got, want)
			}
		}
	}
}
