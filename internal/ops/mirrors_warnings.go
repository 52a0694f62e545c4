package ops

import (
	"context"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// maxMirrorWarnings bounds the warnings of a switch.
const maxMirrorWarnings = 100

// droppingPolicyKeys are the keys of a policy that can remove messages.
var droppingPolicyKeys = []string{"max-length", "max-length-bytes", "max-age", "message-ttl", "expires", "delivery-limit"}

// warnOfLosses sets a.warnings for the chosen topics that open without some of the source's records, or under a
// policy that may drop messages and that the mirror has not copied. It also warns of definitions that are missing or inactive.
func (a *mirrorAction) warnOfLosses(ctx context.Context) error {
	if a.DefinitionsProblem != "" {
		a.warnings = append(a.warnings, "the last copy of definitions has failed; a promotion waits for it, and a failover goes without it: "+a.DefinitionsProblem)
	}
	if jobs := inactiveJobsFrom(a.broker, a.Spec.Source.Cluster); len(jobs) > 0 && len(a.asked.Topics) == 0 {
		a.warnings = append(a.warnings, unstartedJobs(a.Job.Name, summarizeJobs(jobs)))
	}
	topics := make([]*shard.Topic, len(a.chosen))
	for i := range a.chosen {
		t := &a.chosen[i]
		if topics[i] = t.Topic.Topic; t.MissingRecords > 0 {
			a.warnings = append(a.warnings, fmt.Sprintf("'%s' opens %s", t.Name, t.Omission()))
		}
		if t.Note.UnknownSettings {
			a.warnings = append(a.warnings, fmt.Sprintf("'%s' opens without the source's settings: set its retention and cleanup.policy with 'polylog topic alter'", t.Name))
		}
	}
	policies, err := broker.AwaitValueContext(ctx, func(done func([]*metadata.Policy, error)) {
		a.broker.Metadata.PoliciesOf(topics, func(user, operator []*metadata.Policy) { done(slices.Concat(user, operator), nil) })
	})
	for i, p := range policies {
		if p == nil || !slices.ContainsFunc(droppingPolicyKeys, func(key string) bool { _, ok := p.Definition.Lookup(key); return ok }) {
			continue
		}
		// Only a copied policy cannot be deleted.
		if a.broker.Metadata.CopyRefusal(shard.ClientOf(ctx), &route.DeletePolicy{Tenant: p.Tenant, Name: p.Name, Operator: p.Operator}) == nil {
			a.warnings = append(a.warnings, fmt.Sprintf("the policy '%s' was not copied from the source, and may drop messages of '%s' once that is open",
				p.Name, topics[i%len(topics)].Name))
		}
	}
	a.warnings = a.warnings[:min(len(a.warnings), maxMirrorWarnings)]
	return err
}
