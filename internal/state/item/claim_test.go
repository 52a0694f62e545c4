package item

import (
	"errors"
	"testing"
)

func TestClaimsCountTheirHoldersAndExpire(t *testing.T) {
	s, k, pages := New(), Key{Table: "t", Name: "k"}, map[string]string{}
	const hold, release = "\x05\x00\x01t\x01k\x00", "\x05\x00\x01t\x01k\x01" // docs/format/item.md
	add := &SetCommand{Key: k, Operations: []Operation{{Kind: Add, Members: []Member{{Name: "m"}}}}}
	for i, step := range []struct {
		logged  string
		holders uint64
	}{{hold, 1}, {hold, 2}, {release, 1}, {release, 0}, {release, 0}} {
		c, err := DecodeClaim([]byte(step.logged))
		if err == nil {
			err = s.ApplyClaim(1, c)
		}
		if err != nil {
			t.Fatal(err)
		}
		s = restart(t, s, pages)
		_, ofPut := s.Apply(claimLifetime, &Put{Key: k})
		_, ofSet := s.ApplySet(claimLifetime, add)
		if n := s.Get(k.ClaimKey()).Holders(); n != step.holders || !errors.Is(ofPut, ErrClaimed) || !errors.Is(ofSet, ErrClaimed) {
			t.Fatalf("step %d: %d holders, and writes answer %v and %v", i, n, ofPut, ofSet)
		}
	}
	if _, err := s.ApplySet(1+claimLifetime, add); err != nil {
		t.Errorf("after the claim has expired: %v", err)
	}
	if err := s.ApplyClaim(1+claimLifetime, &Claim{Key: k}); !errors.Is(err, ErrWrongType) {
		t.Errorf("a claim on a sorted set: %v", err)
	}
}

func FuzzDecodeClaim(f *testing.F) {
	f.Add((&Claim{Key: Key{"a", "t", "k"}, Release: true}).AppendTo(nil))
	f.Fuzz(func(t *testing.T, logged []byte) {
		c, err := DecodeClaim(logged)
		if err != nil {
			return
		}
		if again, err := DecodeClaim(c.AppendTo(nil)); err != nil || *again != *c {
			t.Errorf("%+v is decoded as %+v, %v", c, again, err)
		}
	})
}
