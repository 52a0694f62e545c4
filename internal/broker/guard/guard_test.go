package guard

import (
	"errors"
	"testing"
)

type version uint64

func (v *version) AccessVersion() uint64 { return uint64(*v) }

func TestGuardAsksOnlyWhenItsDecisionIsOutOfDate(t *testing.T) {
	var (
		rights  version
		refusal error
		during  func()
		asked   bool
	)
	g := New(&rights, func() error {
		asked = true
		if during != nil {
			during()
		}
		return refusal
	})
	denied := errors.New("denied")
	for _, step := range []struct {
		name   string
		change func()
		asks   bool
		want   error
	}{
		{"the first check", func() {}, true, nil},
		{"no change", func() {}, false, nil},
		{"another object", g.Forget, true, nil},
		{"a request that its caller has authorized", func() { rights++; g.Begin() }, false, nil},
		{"a change during the authorization", func() { rights++; during = func() { rights++ } }, true, nil},
		{"the check after it", func() { during = nil }, true, nil},
		{"a withdrawn right", func() { rights++; refusal = denied }, true, denied},
		{"the check after a refusal", func() {}, true, denied},
	} {
		asked = false
		step.change()
		if err := g.Check(); !errors.Is(err, step.want) || asked != step.asks {
			t.Errorf("%s: Check returns %v, and has asked: %v", step.name, err, asked)
		}
	}
}
