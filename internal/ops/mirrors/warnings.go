package mirrors

import (
	"context"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/bridge/federation"
	"github.com/polylog-mq/polylog/internal/bridge/mirror"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/state/lease"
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
	if jobs := InactiveJobsFrom(a.broker, a.Spec.Source.Cluster); len(jobs) > 0 && len(a.asked.Topics) == 0 {
		a.warnings = append(a.warnings, UnstartedJobs(a.Job.Name, SummarizeJobs(jobs)))
	}
	a.warnOfUncopied()
	topics := make([]*shard.Topic, len(a.chosen))
	for i := range a.chosen {
		t := &a.chosen[i]
		topics[i] = t.Topic.Topic
		if t.MissingRecords > 0 {
			a.warnings = append(a.warnings, fmt.Sprintf("'%s' opens %s", t.Name, t.Omission()))
		}
		if t.KeepsDeleted {
			a.warnings = append(a.warnings, fmt.Sprintf("'%s' may open with entries that the source has deleted, because it has more deletions than a mirror copies", t.Name))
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

// warnOfUncopied adds warnings about what the source has and no mirror copies.
func (a *mirrorAction) warnOfUncopied() {
	for _, u := range a.Uncopied.Upstreams {
		isIt := func(p ops.Parameter) bool { return p.Component == federation.Upstream && p.Name == u.Name }
		if len(a.asked.Topics) == 0 && !slices.ContainsFunc(ops.AllParameters(a.broker, []string{u.Vhost}), isIt) {
			a.warnings = append(a.warnings, fmt.Sprintf("the federation upstream '%s' in vhost '%s' is not copied, so its messages do not arrive here: "+
				"create it once the source has stopped", u.Name, u.Vhost))
		}
	}
	for _, x := range a.Uncopied.Archives {
		if slices.ContainsFunc(a.chosen, func(t mirror.TopicStatus) bool { return t.Name == x.Topic }) {
			a.warnings = append(a.warnings, fmt.Sprintf("the share group '%s' has archived records of '%s' at the source, which it cannot redrive here: "+
				"redrive them there first, or seek the group back here", x.Group, x.Topic))
		}
	}
	if i := slices.IndexFunc(a.chosen, isFIFOCopy); i >= 0 {
		a.warnings = append(a.warnings, fmt.Sprintf("FIFO queues, such as '%s', open without the deduplication ids of the last five minutes, "+
			"so a message that is sent again here is stored twice", a.chosen[i].Name))
	}
}

func isFIFOCopy(t mirror.TopicStatus) bool {
	if t.Settings.Lease == "" {
		return false
	}
	settings, err := lease.DecodeSettings([]byte(t.Settings.Lease))
	return err == nil && settings.Grouped
}

// warnOfCheckpoints adds a warning for the chosen Kinesis streams that fail over during their first copy. Items wait for
// a stream only from when a mirror selects it, so older checkpoints can be ahead.
func (a *mirrorAction) warnOfCheckpoints() {
	if i := slices.IndexFunc(a.chosen, func(t mirror.TopicStatus) bool { return t.IsKinesis() && !t.Note.Synced }); i >= 0 {
		a.warnings = append(a.warnings, fmt.Sprintf("Kinesis streams, such as '%s', open before their first copy is complete, so a copied KCL checkpoint "+
			"may be ahead of them and skip new records: delete their consumers' lease tables", a.chosen[i].Name))
	}
}
