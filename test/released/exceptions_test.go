package main

import (
	"fmt"
	"strings"
	"testing"
)

func TestJudge(t *testing.T) {
	for _, c := range []struct {
		events string // ACTION:TEST; each prints "boom"
		listed exceptions
		want   string
	}{
		{"pass:T fail:T2", nil, ""},
		{"fail:T", nil, "p/T fails"},
		{"run:T", nil, "p/T fails"},
		{"pass:T2", nil, "p/T did not start"},
		{"fail:T", exceptions{"p/T": "boom"}, ""},
		{"skip:T", exceptions{"p/T/a": "boom"}, ""},
		{"fail:T", exceptions{"p/T": "bang"}, "p/T fails differently than its exception says"},
		{"pass:T", exceptions{"p/T": "boom"}, "p/T has an exception, but does not fail"},
		{"pass:T", exceptions{"p/T/a": "boom"}, "p/T/a has an exception, but does not fail"},
		{"fail:T/a fail:T/b fail:T", exceptions{"p/T/a": "boom"}, "p/T/b fails"},
	} {
		var out []byte
		for event := range strings.FieldsSeq(c.events) {
			action, test, _ := strings.Cut(event, ":")
			out = fmt.Appendf(out, `{"Action":%q,"Test":%q,"Output":"boom"}`+"\n", action, test)
		}
		results, _ := parseEvents("p", out)
		if got := strings.Join(c.listed.judge("p/T", results), "; "); got != c.want {
			t.Errorf("%s with %v: %q, want %q", c.events, c.listed, got, c.want)
		}
	}
}

func TestExceptions(t *testing.T) {
	if _, err := parseExceptions(exceptionsFile); err != nil {
		t.Error(err)
	}
	if _, err := parseExceptions("a | p/T | boom | "); err == nil {
		t.Error("an exception needs no reason")
	}
	all, err := parseExceptions("a b | p/T/x | boom | why\nb | p/Gone | not run | why")
	if tests := []string{"p/T"}; err != nil || len(all["a"].unknown(tests)) != 0 || len(all["b"].unknown(tests)) != 1 {
		t.Errorf("%v, %v", all, err)
	}
}
