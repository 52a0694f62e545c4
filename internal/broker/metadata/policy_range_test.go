package metadata

import (
	"errors"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/state/lease"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// Earlier releases have logged policies that the proposer now refuses.
func TestStoredPolicyOutOfRange(t *testing.T) {
	p := Policy{Name: "old", Pattern: "^covered$", ApplyTo: route.ToAll}
	p.Definition = route.AppendInteger(route.AppendInteger(nil, "max-length", 1), "retry-jitter", 5000)
	if err := CheckPolicyRanges(&p); !errors.Is(err, route.ErrInvalidArgument) {
		t.Fatalf("proposing the policy: %v", err)
	}
	m := &machine{routes: route.New()}
	if _, err := m.routes.Apply(&route.PutPolicy{Policy: p}, nil); err != nil {
		t.Fatal(err)
	}
	q, declared := &route.Queue{Durable: true}, lease.DefaultSettings()
	shard.SetDeclaredSettings(q, &declared)
	if s := m.withPolicies("", "covered", q, &declared); s.MaxLength >= 0 {
		t.Errorf("the policy's valid key has set the max length %d", s.MaxLength)
	}
	for name, want := range map[string]bool{"covered": true, "other": false} {
		var all []string
		m.policyWarnings("", name, q, func(_ *Policy, some []string) { all = append(all, some...) })
		if strings.Contains(strings.Join(all, "\n"), "the definition has no effect") != want {
			t.Errorf("the warnings of the queue %s: %q", name, all)
		}
	}
}
