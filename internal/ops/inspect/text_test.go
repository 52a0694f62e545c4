package inspect

import (
	"reflect"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"
)

func TestNeedle(t *testing.T) {
	for _, c := range []struct {
		text, in string
		want     bool
	}{
		{"Müller", `{"name":"M\u00fcller"}`, true},
		{"müller", `{"name":"M\u00DCLLER"}`, true},
		{"MÜLLER", `herr müller`, true},
		{"Müller", `{"Message":"{\"name\":\"M\\u00fcller\"}"}`, true}, // in an SNS envelope
		{"Müller", `{"name":"M\u00e4ller"}`, false},
		{"Muller", `M\u00fcller`, false},
		{`\u00fc`, `M\u00fcller`, true},
		{"a/b", `"a\/b"`, true},
		{"<b>", `"\u003cb\u003e"`, true},
		{"a\tb", `"a\tb"`, true},
		{"😀", `"\ud83d\ude00"`, true},
		{"😀", `"\ud83d\u0041"`, false},
		{`c:\dir`, `"C:\\dir"`, true},
		{"x", `\`, false},
		{"x", `\u00`, false},
		{"x", `\ud83d`, false},
		{"needle", "\xff\x00NEEDLE\xc3", true},
		{"ⱥⱥ", "ȺȺ", true}, // longer in lower case
		{"istanbul", "İSTANBUL", true},
		{"oslo", `"\u004fsl\u006F"`, true},
		{"", "", true},
	} {
		if got := newNeedle(c.text).in([]byte(c.in)); got != c.want {
			t.Errorf("%q in %q: %v", c.text, c.in, got)
		}
	}
}

// TestToLower puts each character at another position of a machine word.
func TestToLower(t *testing.T) {
	var buffer []byte
	for r := rune(0); r <= unicode.MaxRune; r++ {
		if r >= utf8.RuneSelf && unicode.ToLower(r) == r {
			continue
		}
		text := "@AZ[`az{"[:r%8] + strings.Repeat(string(r), 9) + "Tail"
		buffer = toLower(buffer, []byte(text))
		if string(buffer) != strings.ToLower(text) {
			t.Fatalf("%q became %q", text, buffer)
		}
	}
}

// TestAnchorAtEveryPosition also has near misses, which pass the comparison of the first and last byte.
func TestAnchorAtEveryPosition(t *testing.T) {
	filler := strings.Repeat("a-z abz a--z b-y a---z abcd--z ", 3)
	for _, text := range []string{"q", "qz", "abcz", "abcdefghjlmz"} {
		a := anchorOf([]byte(text))
		for before := range 70 {
			for after := range 70 {
				if !a.mayBeIn([]byte(filler[:before]+strings.ToUpper(text)+filler[:after])) ||
					a.mayBeIn([]byte(filler[:before]+"!"+text[1:]+filler[:after])) {
					t.Fatalf("%s between %d and %d bytes", text, before, after)
				}
			}
		}
	}
}

func TestQueryAnchor(t *testing.T) {
	const id = "2f1c1c1e-0000-4000-8000-000000000000"
	for q, want := range map[Query]string{
		{Text: "Müller ab"}: "ller", {Text: "header.x-app:web"}: "web", {Text: "key:A-5"}: "a-5", {Text: "$.total=5"}: "",
		{Key: "ann", Text: id}: "ann", {ID: id}: "", {ID: "order-7"}: "order-7", {Text: `"to":"anna"`}: "anna", {Text: `key:"a 5"`}: "a 5",
	} {
		if got := q.anchor(true); string(got) != want {
			t.Errorf("%+v: %q, want %q", q, got, want)
		}
	}
}

func TestCursor(t *testing.T) {
	c := &Cursor{Since: 1, Bytes: 2, Records: 3, Undecoded: 4, opened: 1<<63 | 5, open: []position{{5, 6, 7, 8, 9}, {1<<63 | 5, 1, 1, 0, 0}}}
	text := c.String()
	if got, err := ParseCursor(text); err != nil || !reflect.DeepEqual(got, c) {
		t.Errorf("%+v, %v", got, err)
	}
	c.open[0].span = 0 // a search would never end
	for _, bad := range []string{"", "!", text[:len(text)-2], text + "AAAA", c.String()} {
		if _, err := ParseCursor(bad); err == nil {
			t.Errorf("%q was accepted", bad)
		}
	}
}
