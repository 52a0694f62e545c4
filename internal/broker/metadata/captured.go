package metadata

import (
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/state/job"
	"github.com/polylog-mq/polylog/internal/state/relation"
)

// tenantTopic names a topic. The default tenant is "".
type tenantTopic struct{ tenant, name string }

// capturedTopics returns the topics of the captured tables that still have their jobs (ADR 93).
func capturedTopics(jobs *job.Snapshot, relations *relation.Snapshot) map[tenantTopic]bool {
	topics := map[tenantTopic]bool{}
	for _, j := range jobs.All() {
		for _, name := range j.Writes {
			if r := relations.Get(j.Tenant, relation.Key{Name: name}); r != nil && r.Captured {
				topics[tenantTopic{j.Tenant, r.Topic}] = true
			}
		}
	}
	return topics
}

// isCaptured implements shard.Node.IsCaptured. Every write calls it.
func (x *Metadata) isCaptured(t *shard.Topic) bool {
	now := x.Jobs()
	return now != nil && len(now.captured) > 0 && now.captured[tenantTopic{shard.TenantKey(t.Tenant), t.Name}]
}
