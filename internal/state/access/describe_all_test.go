package access

import "testing"

func TestDescribesAll(t *testing.T) {
	rule := func(who, name string, deny bool) *PutRules {
		return &PutRules{Rules: []Rule{{Principal: who, Type: Topic, Matching: Literal, Name: name, Operation: OpAll, Deny: deny, Host: Any}}}
	}
	all := &SetPermission{User: "ann", Read: ".*"}
	for name, c := range map[string]struct {
		commands []Command
		want     bool
	}{
		"no rights":             {nil, false},
		"permission for all":    {[]Command{all}, true},
		"permission for some":   {[]Command{&SetPermission{User: "ann", Read: "^a"}}, false},
		"in another tenant":     {[]Command{&SetPermission{User: "ann", Tenant: "blue", Read: ".*"}}, false},
		"rule for all":          {[]Command{rule("ann", Any, false)}, true},
		"rule for one":          {[]Command{rule("ann", "a", false)}, false},
		"own denial":            {[]Command{all, rule("ann", "a", true)}, false},
		"denial for everybody":  {[]Command{all, rule(Any, "a", true)}, false},
		"another user's denial": {[]Command{all, rule("bob", "a", true)}, true},
	} {
		s := New()
		for _, cmd := range append([]Command{&PutUser{Name: "ann"}}, c.commands...) {
			if _, err := s.Apply(cmd); err != nil {
				t.Fatalf("%s: %v", name, err)
			}
		}
		if got := s.Snapshot().DescribesAll(Principal{Name: "ann"}, ""); got != c.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}
