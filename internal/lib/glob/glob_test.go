package glob

import (
	"math/rand/v2"
	"strings"
	"testing"
)

func TestMatch(t *testing.T) {
	for _, c := range []struct {
		pattern, yes, no string
	}{
		{"*", "a abc", ""},
		{"a*c", "ac abc abbc", "ab abcd"},
		{"a?c", "abc", "ac abbc"},
		{"[ab]*", "a bcd", "cab"},
		{"[^ab]x", "cx", "ax x"},
		{"[a-c]", "a b c", "d -"},
		{"[c-a]", "b", "d"},
		{`\*a`, "*a", "ba"},
		{`[\]]`, "]", `\`},
		{"orders:*:new", "orders:eu:new orders::new", "orders:new"},
		{"[a", "a", "b"},
	} {
		for name := range strings.FieldsSeq(c.yes) {
			if !Compile(c.pattern).Match(name) {
				t.Errorf("%s does not match %s", c.pattern, name)
			}
		}
		for name := range strings.FieldsSeq(c.no) {
			if Compile(c.pattern).Match(name) {
				t.Errorf("%s matches %s", c.pattern, name)
			}
		}
	}
}

func TestAgreesWithNaiveMatcher(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	text := func(letters string, n int) string {
		b := make([]byte, n)
		for i := range b {
			b[i] = letters[r.IntN(len(letters))]
		}
		return string(b)
	}
	outcomes := map[bool]int{}
	check := func(pattern, name string) {
		want := naiveMatch(pattern, name)
		outcomes[want]++
		if Compile(pattern).Match(name) != want {
			t.Fatalf("%q against %q: want %v", pattern, name, want)
		}
	}
	for range 200_000 { // the syntax
		check(text("aab***?[]^-\\\xff", r.IntN(9)), text("aaab*[]^-\\\xff", r.IntN(6)))
	}
	for range 200 { // every byte value against a class
		ends := text("\x00\x01?@A\x7f\x80\xbf\xc0\xfe\xff", 3)
		for c := range 256 {
			check("*["+text("^a", 1)+ends[:1]+"-"+ends[1:]+"]*", string([]byte{byte(c)}))
		}
	}
	clear(outcomes)
	for range 5000 { // parts that share words, fill them or span several
		var pattern, name string
		for range 1 + r.IntN(6) {
			piece := text("aaaab", []int{0, 1, 2, 31, 32, 33, 63, 64, 65, 128, 129, 200}[r.IntN(12)])
			for _, c := range piece {
				pattern += []string{string(c), string(c), "?", "[^c]"}[r.IntN(4)]
			}
			pattern, name = pattern+"*", name+piece+text("ab", r.IntN(4))
		}
		if i := r.IntN(2*len(name) + 1); i < len(name) {
			name = name[:i] + text("abc", r.IntN(2)) + name[i+1:]
		}
		check(pattern[:len(pattern)-r.IntN(2)], name)
	}
	if min(outcomes[true], outcomes[false]) < 1000 {
		t.Errorf("one outcome is rare: %v", outcomes)
	}
}

func TestStepsAreLinear(t *testing.T) {
	name, wild := strings.Repeat("a", 100_000), strings.Repeat("?", 2000)
	for pattern, most := range map[string]int{
		"*" + wild + "b":                        2001,
		"*" + wild + "b*":                       32 * len(name),
		"*a*" + wild[:63] + "b*":                len(name),
		strings.Repeat("a*", 200) + "b*":        len(name),
		"*[" + strings.Repeat("b", 2000) + "]*": len(name),
		strings.Repeat("*", 2000) + name + "?":  0,
	} {
		if ok, steps := Compile(pattern).match(name); ok || steps > most {
			t.Errorf("%.20s…: %v after %d steps, want at most %d", pattern, ok, steps, most)
		}
	}
}

// naiveMatch interprets the pattern, and backtracks to the last star.
func naiveMatch(pattern, name string) bool {
	p, n := 0, 0
	star, from := -1, 0 // index of the last *, and the end of its match in name
	for n < len(name) {
		if p < len(pattern) && pattern[p] == '*' {
			star, from = p, n
			p++
			continue
		}
		if p < len(pattern) {
			if end, ok := matchOne(pattern, p, name[n]); ok {
				p, n = end, n+1
				continue
			}
		}
		if star < 0 {
			return false
		}
		from++
		p, n = star+1, from
	}
	for p < len(pattern) && pattern[p] == '*' {
		p++
	}
	return p == len(pattern)
}

// matchOne reports whether the pattern element at p matches c, and returns the element's end.
func matchOne(pattern string, p int, c byte) (end int, ok bool) {
	switch pattern[p] {
	case '?':
		return p + 1, true
	case '[':
		return matchClass(pattern, p+1, c)
	case '\\':
		if p+1 < len(pattern) {
			p++
		}
	}
	return p + 1, pattern[p] == c
}

// matchClass is matchOne for a class whose first character is at p.
func matchClass(pattern string, p int, c byte) (end int, ok bool) {
	not := p < len(pattern) && pattern[p] == '^'
	if not {
		p++
	}
	found := false
	for ; p < len(pattern) && pattern[p] != ']'; p++ {
		switch {
		case pattern[p] == '\\' && p+1 < len(pattern):
			p++
			found = found || pattern[p] == c
		case p+2 < len(pattern) && pattern[p+1] == '-':
			low, high := min(pattern[p], pattern[p+2]), max(pattern[p], pattern[p+2])
			p += 2
			found = found || low <= c && c <= high
		default:
			found = found || pattern[p] == c
		}
	}
	return min(p+1, len(pattern)), found != not
}
