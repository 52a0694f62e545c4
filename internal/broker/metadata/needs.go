package metadata

import (
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/lease"
)

// DeadLetterNeeds returns the rights that a queue's dead-letter route needs: to read the queue, and to write to the
// target. It returns nil if the settings have no such route.
func DeadLetterNeeds(tenant, queue string, s *lease.Settings) []access.Right {
	if !s.DeadLetter {
		return nil
	}
	key := &s.DeadLetterKey
	if s.KeepKeys {
		key = nil
	}
	source := access.Resource{Tenant: tenant, Type: access.Topic, Name: queue}
	return []access.Right{{Action: access.Consume, Resource: source}, access.PublishTo(tenant, s.DeadLetterExchange, key)}
}
