package dedup

import "testing"

func TestClaims(t *testing.T) {
	const start = 1_000_000
	keys, a, b := NewKeys(), Key{1}, Key{2}
	check := func(what string, got, want Claim) {
		t.Helper()
		if got != want {
			t.Errorf("%s: %+v, want %+v", what, got, want)
		}
	}
	first := keys.Claim(start, a)
	check("the first", first, Claim{Number: start * 1000})
	keys = restoredOnce(t, dumpOnce(keys))
	check("another key in the same ms, after a restore", keys.Claim(start, b), Claim{Number: first.Number + 1})
	keys.Fulfill(start+1, a, first.Number+1)
	check("a repeat", keys.Claim(start+2, a), first)
	keys.Fulfill(start+100, a, first.Number)
	keys = restoredOnce(t, dumpOnce(keys))
	check("the last repeat", keys.Claim(start+KeyWindowMs-1, a), Claim{Number: first.Number, Fulfilled: true})
	check("a repeat with a new key", keys.ClaimEither(start+KeyWindowMs-1, Key{3}, a), Claim{first.Number, true, true})
	for range 2 {
		check("after the window", keys.Claim(start+KeyWindowMs, a), Claim{Number: (start + KeyWindowMs) * 1000})
	}
}
