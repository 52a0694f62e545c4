package route

import (
	"errors"
	"fmt"
	"testing"

	"pgregory.net/rapid"

	"github.com/polylog-mq/polylog/internal/record"
)

var (
	policyNames   = []string{"p1", "p2", "p3", "p4"}
	policyTargets = []string{ToAll, ToQueues, ToClassic, ToQuorum, ToExchanges}
	governed      = []string{"a", "ab", "b", "bc"}
)

// bestPolicy is a reference implementation of policy selection.
func bestPolicy(policies map[policyKey]*Policy, operator bool, name, kind string) string {
	best := (*Policy)(nil)
	for _, p := range policies {
		if p.Operator == operator && p.applies(name, kind) && (best == nil || p.rank(best) < 0) {
			best = p
		}
	}
	return nameOf(best)
}

func nameOf(p *Policy) string {
	if p == nil {
		return "none"
	}
	return fmt.Sprint(p.Name, " ", p.Definition.Text("alternate-exchange"), p.Pattern)
}

// TestPoliciesChangeOnlyWhatTheySay changes policies at random. Every exchange must have the
// policy that applies to it, and a queue outside the command's QueueScope must keep its policy.
func TestPoliciesChangeOnlyWhatTheySay(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		w := newWorld(t)
		pick := func(what string, from []string) string { return rapid.SampledFrom(from).Draw(rt, what) }
		for _, name := range governed {
			w.apply(&DeclareExchange{Name: name, Type: "fanout", Durable: true})
		}
		queues := []*Queue{{}, {Arguments: AppendText(nil, "x-queue-type", "quorum")}}
		all := func() (list []string) {
			for _, name := range governed {
				for _, q := range queues {
					user, operator := w.s.QueuePolicies("", name, q)
					list = append(list, nameOf(user)+", "+nameOf(operator))
				}
			}
			return list
		}
		for range rapid.IntRange(1, 30).Draw(rt, "steps") {
			before := all()
			operator := rapid.IntRange(0, 3).Draw(rt, "whose") == 0
			definition := AppendInteger(nil, "max-length", 1)
			if !operator {
				definition = AppendText(nil, "alternate-exchange", pick("alternate", governed))
			}
			var cmd Command = &PutPolicy{Policy{
				Name: pick("name", policyNames), Operator: operator, Pattern: pick("pattern", governed),
				ApplyTo: pick("target", policyTargets), Priority: int32(rapid.IntRange(0, 2).Draw(rt, "priority")), Definition: definition,
			}}
			switch rapid.IntRange(0, 5).Draw(rt, "command") {
			case 0, 1:
				cmd = &DeletePolicy{Operator: operator, Name: pick("name", policyNames)}
			case 2:
				cmd = &PutTenant{Info: TenantInfo{QueueType: pick("type", []string{"classic", "quorum"})}}
			}
			r, err := w.s.Apply(cmd, w)
			if err != nil && !errors.Is(err, ErrUnknownPolicy) {
				rt.Fatal(err)
			}
			i := 0
			for _, name := range governed {
				x := w.s.Snapshot().Exchange("", name)
				if got, want := nameOf(x.Policy), bestPolicy(w.s.policies, false, name, ToExchanges); got != want {
					rt.Fatalf("after %+v exchange %s has policy %s, want %s", cmd, name, got, want)
				}
				alternate := x.Policy != nil
				if x.HasAlternate != alternate || alternate && x.Alternate != x.Policy.Definition.Text("alternate-exchange") {
					rt.Fatalf("exchange %s under %s has alternate %q", name, nameOf(x.Policy), x.Alternate)
				}
				for _, q := range queues {
					kind := w.s.queueKind("", q)
					now := bestPolicy(w.s.policies, false, name, kind) + ", " + bestPolicy(w.s.policies, true, name, kind)
					if got := all()[i]; got != now {
						rt.Fatalf("after %+v queue %s (%s) has %s, want %s", cmd, name, kind, got, now)
					}
					if now != before[i] && (r.Queues == nil || !w.s.InScope(r.Queues, "", name, q)) {
						rt.Fatalf("%+v changes queue %s (%s) from %s to %s, outside of its scope", cmd, name, kind, before[i], now)
					}
					i++
				}
			}
			if rapid.IntRange(0, 9).Draw(rt, "restart") == 0 {
				w.restart()
			}
		}
	})
}

// BenchmarkPutPolicy changes one queue policy in a state with 1,000 other policies and 10,000
// exchanges.
func BenchmarkPutPolicy(b *testing.B) {
	w := &world{s: New(), topics: map[string]record.TopicID{}}
	put := func(i int, pattern string) {
		p := Policy{Name: fmt.Sprint("p", i), Pattern: pattern, ApplyTo: ToAll, Definition: AppendInteger(nil, "max-length", 1)}
		if _, err := w.s.Apply(&PutPolicy{p}, w); err != nil {
			b.Fatal(err)
		}
	}
	for i := range 1000 {
		put(i, fmt.Sprintf("^team%d\\.", i))
	}
	for i := range 10_000 {
		if _, err := w.s.Apply(&DeclareExchange{Name: fmt.Sprintf("team%d.x", i), Type: "direct", Durable: true}, w); err != nil {
			b.Fatal(err)
		}
	}
	for i := 0; b.Loop(); i++ {
		put(0, fmt.Sprintf("^more%d", i%2))
	}
}
