package access

import (
	"encoding/hex"
	"errors"
	"testing"
)

func TestTokens(t *testing.T) {
	w := newWorld(t)
	brief, local := Token{ID: "a", User: "u", Note: "n", Created: 1, Expires: 9}, Token{ID: "b", User: GuestName}
	text, guests := brief.SetSecret("s"), local.SetSecret("s")
	if err := w.apply(&PutToken{brief}); !errors.Is(err, ErrUnknownUser) {
		t.Errorf("a token of nobody: %v", err)
	}
	must(t, w.apply(&PutUser{Name: "u"}), w.apply(&PutToken{brief}), w.apply(&PutToken{local}))
	w.restart()
	for _, c := range []struct {
		text     string
		now      int64
		loopback bool
		want     string
	}{
		{text, 8, false, "u"},
		{text, 9, false, ""},
		{text + "x", 8, true, ""},
		{"polylog_a_", 8, true, ""},
		{"", 8, true, ""},
		{guests, 1 << 50, true, GuestName},
		{guests, 8, false, ""},
	} {
		if got := w.s.Snapshot().TokenUser(c.text, c.now, c.loopback); got != c.want {
			t.Errorf("%+v: %q", c, got)
		}
	}
	fields := "0175" + "016e" + "20" + hex.EncodeToString(brief.Hash) + "02" + "12" // docs/format/access.md
	for want, got := range map[string][]byte{
		"0f0161" + fields: (&PutToken{brief}).AppendTo(nil), "100161": (&DeleteToken{"a"}).AppendTo(nil), "01" + fields: w.cut["ta"],
	} {
		if hex.EncodeToString(got) != want {
			t.Errorf("stored as %x, want %s", got, want)
		}
	}
	must(t, w.apply(&DeleteUser{"u"}), w.apply(&PutUser{Name: "u"}), w.apply(&DeleteToken{"b"}))
	if left := w.s.Snapshot().Tokens(); len(left) != 0 {
		t.Errorf("after deleting one token and the other's user: %+v", left[0])
	}
	if err := w.apply(&DeleteToken{"b"}); !errors.Is(err, ErrUnknownToken) {
		t.Errorf("deleting a token twice: %v", err)
	}
}
