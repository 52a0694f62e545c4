package metadata

import (
	"sync"

	"github.com/polylog-mq/polylog/internal/state/lease"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// topicSettings returns the lease set settings for a topic not declared as a queue.
// Policies never change its retention or expire it.
func (m *machine) topicSettings(t *topic.Topic) *lease.Settings {
	declared := lease.DefaultSettings()
	settings := *m.withPolicies(t.Tenant, t.Name, DefinitionOf(t), &declared)
	settings.Retention, settings.Expires = -1, 0
	return &settings
}

// reconcileTopic applies the policies to the lease sets of the topic's partitions that this
// node leads.
func (m *machine) reconcileTopic(t *topic.Topic) {
	view := m.meta.node.Topics.ByID(t.ID)
	if view == nil || t.Lease != nil {
		return
	}
	settings := sync.OnceValue(func() *lease.Settings { return m.topicSettings(t) })
	for _, p := range view.Partitions {
		m.meta.queues.PoliciesChanged(p, settings)
	}
}
