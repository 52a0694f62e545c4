package jsonscan

import (
	"strings"
	"testing"
	"unicode/utf8"
)

func TestPlainPrefixStopsAtEveryOtherByte(t *testing.T) {
	for c := range 256 {
		for at := range 20 {
			s := []byte(strings.Repeat(" !#[]\x7f", 4)[:20]) // the neighbors of the bytes that are not plain
			s[at] = byte(c)
			want := len(s)
			if c < ' ' || c >= utf8.RuneSelf || c == '"' || c == '\\' {
				want = at
			}
			if got := PlainPrefix(s); got != want || PlainPrefix(string(s)) != want {
				t.Fatalf("%q: %d, want %d", s, got, want)
			}
		}
	}
}
