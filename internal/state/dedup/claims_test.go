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

func TestAdvance(t *testing.T) {
	const start = 1_000_000
	// The keys have the same fingerprint.
	keys, busy, quiet := NewKeys(), Key{1, 15: 1}, Key{1, 15: 2}
	keys.Advance(start, 1, quiet, 5)
	for number := range int64(3 * keysPerBlock) {
		if !keys.Advance(start, 1, busy, number/2) {
			t.Fatalf("%d does not follow its predecessor", number/2)
		}
	}
	keys = restoredOnce(t, dumpOnce(keys))
	if _, newest := keys.at(3 * keysPerBlock); newest.back != 3*keysPerBlock {
		t.Errorf("a search goes back by %d, and not straight to the other key", newest.back)
	}
	if keys.Advance(start+1, 1, quiet, 4) || keys.Advance(start+KeyWindowMs-1, 1, busy, 7) || keys.Advance(start+KeyWindowMs-1, 1, busy, 8) {
		t.Error("a lower number is in order")
	}
	if !keys.Advance(start+KeyWindowMs-1, 2, busy, 7) || !keys.Advance(start+KeyWindowMs, 1, busy, 7) {
		t.Error("a number is compared with another partition's, or with an expired one")
	}
}
