package metadata

import (
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/state/job"
	"github.com/polylog-mq/polylog/internal/state/relation"
)

// tenantTopic names a topic. The default tenant is "".
type tenantTopic struct{ tenant, name string }

// capturedTopics returns the topics of the captured tables (ADR 93). The job of such a table is the only kind that
// writes a table without reading a stream or a table.
func capturedTopics(jobs *job.Snapshot, relations *relation.Snapshot) map[tenantTopic]bool {
	topics := map[tenantTopic]bool{}
	for _, j := range jobs.All() {
		if len(j.Reads) > 0 || len(j.Writes) != 1 {
			continue
		}
		if r := relations.Get(j.Tenant, relation.Key{Name: j.Writes[0]}); r != nil && r.Topic != "" {
			topics[tenantTopic{j.Tenant, r.Topic}] = true
		}
	}
	return topics
}

// isCaptured implements shard.Node.IsCaptured. Every write calls it.
func (x *Metadata) isCaptured(t *shard.Topic) bool {
	now := x.Jobs()
	return now != nil && len(now.captured) > 0 && now.captured[tenantTopic{shard.TenantKey(t.Tenant), t.Name}]
}
