package listen

import "testing"

// A rule in front of a mapping does not change how the other rules are read.
func FuzzMapping(f *testing.F) {
	f.Add(`RULE:^CN=(.*?),OU=a\/b$/$1@x/L, RULE:(.*)/$1/U,DEFAULT`)
	f.Fuzz(func(t *testing.T, text string) {
		m, refusal := ParseMapping(text)
		longer, err := ParseMapping(`RULE:a,\//b/,` + text)
		if (err == nil) != (refusal == nil) || err == nil && len(longer) != len(m)+1 {
			t.Errorf("%d rules, %v; with one more, %d rules, %v", len(m), refusal, len(longer), err)
		}
	})
}
