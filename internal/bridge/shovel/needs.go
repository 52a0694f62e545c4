package shovel

import (
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// Needs returns the rights that a shovel uses at its source, in a vhost of this server. exists reports whether a queue
// exists there.
func (from *Source) Needs(vhost string, exists func(queue string) bool) []access.Right {
	if from.Exchange != "" {
		return []access.Right{{Action: access.Consume, Resource: access.Resource{Tenant: vhost, Type: access.Exchange, Name: from.Exchange}}}
	}
	return queueNeeds(access.Consume, access.Resource{Tenant: vhost, Type: access.Topic, Name: from.Queue},
		from.Arguments, from.Predeclared, exists)
}

// Needs is Source.Needs for the destination. It returns nil if there is neither a queue nor an exchange: each message
// then keeps its own exchange, so the shovel can write to all of them.
func (to *Destination) Needs(vhost string, exists func(queue string) bool) []access.Right {
	switch {
	case to.Queue != nil:
		return queueNeeds(access.Produce, access.Resource{Tenant: vhost, Type: access.Topic, Name: *to.Queue},
			to.Arguments, to.Predeclared, exists)
	case to.Exchange != nil:
		return []access.Right{access.PublishTo(vhost, *to.Exchange, to.Key)}
	}
	return nil
}

// queueNeeds returns the rights to use a queue, and to declare it whenever it is missing.
func queueNeeds(
	use access.Action, queue access.Resource, arguments field.Table, predeclared bool, exists func(string) bool,
) []access.Right {
	needs := []access.Right{{Action: use, Resource: queue}}
	if predeclared {
		return needs
	}
	if !exists(queue.Name) {
		needs = append(needs, access.Right{Action: access.Create, Resource: queue})
	}
	return append(needs, metadata.ArgumentNeeds(queue, route.Table(arguments))...)
}
