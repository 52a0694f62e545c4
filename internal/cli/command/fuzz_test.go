package command

import (
	"testing"
	"time"
)

// Two places with a colon between them are a span, although a time has colons too.
func FuzzSpan(f *testing.F) {
	f.Add("@2024-01-02T03:04:05+01:00", "@-1d")
	f.Add("start", "-5")
	f.Add("+1", "20")
	f.Fuzz(func(t *testing.T, first, second string) {
		now := time.Unix(1e9, 0)
		from, fromErr := ParsePlace(first, now)
		to, toErr := ParsePlace(second, now)
		s, err := ParseSpan(first+":"+second, now)
		if fromErr == nil && toErr == nil && (err != nil || s.From != from || s.To == nil || *s.To != to) {
			t.Errorf("got %v to %v, %v; want %v to %v", s.From, s.To, err, from, to)
		}
	})
}
