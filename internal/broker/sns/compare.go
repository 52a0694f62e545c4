package sns

import (
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// This file compares definitions with the SNS topics and subscriptions that exist. It changes nothing
// and takes no lock. An error wraps ErrNotEquivalent if the object exists with other attributes, and
// otherwise says why the definition is invalid.

// CompareTopic reports whether the topic that s describes exists.
func (x *Service) CompareTopic(s *TopicSpec) (exists bool, err error) {
	cmd, err := s.declaration()
	if err != nil {
		return false, err
	}
	return x.CompareExchange(&metadata.ExchangeSpec{
		Tenant:    s.Tenant,
		Name:      s.Name,
		Type:      cmd.Type,
		Durable:   cmd.Durable,
		Arguments: cmd.Arguments,
	})
}

// CompareExchange is CompareTopic for a topic that is described as an exchange.
func (x *Service) CompareExchange(s *metadata.ExchangeSpec) (exists bool, err error) {
	asked, err := checkDeclaration(s.Declaration())
	old := x.meta.Exchange(s.Tenant, s.Name)
	if err != nil || old == nil {
		return false, err
	}
	return true, x.sameTopic(asked, old)
}

// CompareSubscription reports whether a queue is subscribed to a topic. It does not check that
// the queue suits the topic, since either may exist only in a file: see CheckFIFOPartitions and CheckEndpoint.
func (x *Service) CompareSubscription(tenant, topic, queue string, attributes map[string]string) (exists bool, err error) {
	asked, err := parseSubscription(attributes)
	if err != nil {
		return false, err
	}
	if t := x.Topic(tenant, topic); t != nil {
		for _, s := range x.Subscriptions(t) {
			if s.Queue == queue {
				return true, repeatsSubscribe(asked, s.binding)
			}
		}
	}
	return false, nil
}

// CompareBinding is CompareSubscription for a subscription that is described as a binding. It
// compares as ImportBinding does.
func (x *Service) CompareBinding(b *metadata.Binding) (exists bool, err error) {
	asked, err := parseSubscription(b.Arguments.SNSAttributes())
	t := x.Topic(b.Tenant, b.Source)
	if err != nil || t == nil {
		return false, err
	}
	var candidates []*route.Binding
	for _, s := range x.Subscriptions(t) {
		if s.Queue == b.Destination {
			candidates = append(candidates, s.binding)
		}
	}
	old := route.FindSubscriptionOf(candidates, b.Key, b.Arguments)
	if old == nil {
		return false, nil
	}
	return true, sameSubscription(subscriptionRules.complete(asked), old)
}

// parseSubscription parses a subscription's attributes, and also checks its filter policy.
func parseSubscription(attributes map[string]string) (map[string]string, error) {
	asked, err := subscriptionRules.parse(attributes)
	if err != nil {
		return nil, err
	}
	if _, err := route.CompileFilter(asked[route.FilterPolicy], asked[route.FilterPolicyScope]); err != nil {
		return nil, invalid("%v", err)
	}
	return asked, nil
}
