package pgcdc

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/testkit/roundtrip"
)

func FuzzPosition(f *testing.F) {
	roundtrip.Fuzz(f, readPosition, func(p position, dst []byte) []byte { return p.append(dst) }, position{system: 1, lsn: 2},
		position{
			system:       1,
			snapshotTime: 2,
			after:        []string{"k"},
			feeds:        make([]followedFeed, 1),
			tables:       []tracked{{name: "t", oid: 3, past: columnHistory{names: "a"}}},
		})
}

// The timeline after a valid history starts where the line before it says.
func FuzzTimelines(f *testing.F) {
	f.Add("# comment\n1\t0/3000158\tno recovery target\n\n2 A/0", uint64(1<<40+5))
	f.Fuzz(func(t *testing.T, file string, end uint64) {
		before, refusal := parseTimelines(file)
		all, err := parseTimelines(file + "\n8 " + LSN(end).String() + "\n9 0/0")
		if (err == nil) != (refusal == nil) || err == nil && (len(all) != len(before)+2 || all[len(all)-1] != Timeline{9, LSN(end)}) {
			t.Errorf("got %v, %v after %v, %v", all, err, before, refusal)
		}
	})
}

// A valid list that is given twice stays valid, and has twice the rules.
func FuzzKeysAndIdentities(f *testing.F) {
	f.Add(`s.a:id,b{1\,2}; (?:s).b:c`, "s.a:full, s.*:INDEX i")
	parse := func(keys, identities string) (rules int, valid bool) {
		config, _ := plugin.Parse(supported, map[string]string{keySetting: keys, identitySetting: identities})
		c := new(connector)
		valid = c.parseKeys(config) == nil && c.parseIdentities(config) == nil
		return len(c.keys) + len(c.identities), valid
	}
	f.Fuzz(func(t *testing.T, keys, identities string) {
		once, valid := parse(keys, identities)
		if twice, ok := parse(keys+";"+keys, identities+" ,"+identities); valid && (!ok || twice != 2*once) {
			t.Errorf("%d rules become %d; valid: %v", once, twice, ok)
		}
	})
}
