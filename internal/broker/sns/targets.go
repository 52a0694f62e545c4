package sns

import (
	"fmt"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/broker/sqsmessage"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// This file says where the messages of an SNS subscription go if it names its queue (ADR 62). The creator of a
// queue of that name has not asked for them, so the subscription's author must be allowed to write to it.

// SubscriptionTarget implements queues.SNS.
func (x Hooks) SubscriptionTarget(source *route.Exchange, b *route.Binding) *shard.Topic {
	t, _ := x.namedTarget(source, b, b.Queue)
	if t == nil {
		t, _ = x.deadLetterTarget(source, b)
	}
	return t
}

// SubscriptionProblem says why a subscription's queue receives nothing, or returns "". lost is set unless the
// messages go to its dead-letter queue. It takes no lock.
func (x *Service) SubscriptionProblem(s *Subscription) (problem string, lost bool) {
	if s.binding.Queue == "" {
		return "", false
	}
	_, problem = x.namedTarget(s.Topic.Exchange, s.binding, s.Queue)
	if problem == "" {
		return "", false
	}
	letters, why := x.deadLetterTarget(s.Topic.Exchange, s.binding)
	if letters != nil {
		return fmt.Sprintf("the queue %s, so its messages go to '%s'", problem, letters.Name), false
	}
	return fmt.Sprintf("the queue %s and the dead-letter queue %s, so its messages are dropped", problem, why), true
}

// DeadLetterQueue returns the queue that a subscription's RedrivePolicy names in its own tenant, or "".
func DeadLetterQueue(tenant string, arguments route.Table) string {
	of, queue, ok := sqsmessage.ParseRedriveTarget(arguments.SNSAttribute(route.RedrivePolicy))
	if !ok || shard.TenantKey(of) != shard.TenantKey(tenant) {
		return ""
	}
	return queue
}

// deadLetterTarget is namedTarget for a subscription's dead-letter queue.
func (x *Service) deadLetterTarget(source *route.Exchange, b *route.Binding) (_ *shard.Topic, problem string) {
	name := DeadLetterQueue(source.Tenant, b.Arguments)
	switch {
	case name == "":
		return nil, "is not set"
	case !b.HasAuthor: // nobody's right to write to it has ever been checked
		return nil, "was set by an earlier release (subscribe again to confirm it)"
	}
	return x.namedTarget(source, b, name)
}

// namedTarget returns the queue of a name if a subscription may deliver to it, and otherwise what is wrong with it.
func (x *Service) namedTarget(source *route.Exchange, b *route.Binding, name string) (_ *shard.Topic, problem string) {
	t, author := x.node.Topics.ByName(source.Tenant, name), metadata.AuthorPrincipal(b.Author)
	author.Tenant = source.Tenant
	switch {
	case t == nil:
		return nil, "does not exist"
	case CheckEndpoint(name, t.Definition, len(t.Partitions)) != nil || x.meta.Frozen().RestrictsLink(source.Tenant, name):
		return nil, "is not one that SQS serves"
	case !source.FIFO && isFIFOQueue(t):
		return nil, "is a FIFO queue"
	case b.Author != "" &&
		x.meta.AuthorizeUser(author, access.Produce, access.Resource{Tenant: source.Tenant, Type: access.Topic, Name: name}) != nil:
		return nil, fmt.Sprintf("may not be written by the subscriber '%s'", b.Author)
	}
	return t, ""
}

func isFIFOQueue(t *shard.Topic) bool {
	if t.Definition == nil {
		return false
	}
	s, err := shard.DeclaredSettings(t.Definition)
	return err == nil && s.Grouped
}

// SubscriptionWarnings is Metadata.BindingWarnings for a subscription, and also says why its queue receives nothing.
func (x *Service) SubscriptionWarnings(s *Subscription) []string {
	warnings := x.meta.BindingWarnings(s.Topic.Exchange, s.binding.Arguments)
	if problem, _ := x.SubscriptionProblem(s); problem != "" {
		warnings = append(warnings, problem)
	}
	return warnings
}
