package ops

import (
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

// Each step verifies one cut, whose time in seconds is its number, and then restarts the node.
func TestFindingsAboutCuts(t *testing.T) {
	var saved []byte
	start := func() *VerifyFindings {
		x := new(Operations)
		if err := x.KeepFindings(saved, func(data []byte) error { saved = data; return nil }); err != nil {
			t.Fatal(err)
		}
		return &x.Findings
	}
	for i, step := range []struct {
		cut, oldest int64
		ok, newest  bool
		want        []string
	}{
		{cut: 9, newest: true, want: []string{"cut 9 is incomplete"}},
		{cut: 3, ok: true, want: []string{"cut 9 is incomplete"}},
		{cut: 4, want: []string{"older cut 4", "cut 9 is incomplete"}},
		{cut: 10, newest: true, want: []string{"cut 10 is incomplete", "older cut 4"}},
		{cut: 11, ok: true, newest: true, want: []string{"older cut 4"}},
		{cut: 4, ok: true},
		{cut: 5, want: []string{"older cut 5"}},
		{cut: 3, ok: true, oldest: 6},
	} {
		r := apitypes.BackupReport{OK: step.ok, Newest: step.newest, Problems: []string{"lost"}}
		r.Cut = apitypes.Cut{Sequence: uint64(step.cut), Time: time.Unix(step.cut, 0)}
		oldest := time.Unix(step.oldest, 0)
		if err := start().Change(func(s *SavedFindings) { s.NoteCut(&r, oldest) }); err != nil {
			t.Fatal(err)
		}
		found := start().Get()
		got := found.BackupWarnings(oldest)
		if len(got) != len(step.want) {
			t.Fatalf("step %d: the warnings are %q", i, got)
		}
		for j, want := range step.want {
			if !strings.Contains(got[j], want) {
				t.Errorf("step %d: %q is not in %q", i, want, got[j])
			}
		}
	}
}
