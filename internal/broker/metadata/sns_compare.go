package metadata

import "github.com/polylog-mq/polylog/internal/state/route"

// This file compares definitions with the SNS topics and subscriptions that exist. It changes nothing
// and takes no lock. An error wraps ErrNotEquivalent if the object exists with other attributes, and
// otherwise says why the definition is invalid.

// CompareSNSTopic reports whether the topic that s describes exists.
func (x *Metadata) CompareSNSTopic(s *SNSTopicSpec) (exists bool, err error) {
	cmd, err := s.declaration()
	if err != nil {
		return false, err
	}
	return x.CompareSNSExchange(&ExchangeSpec{Tenant: s.Tenant, Name: s.Name, Type: cmd.Type, Durable: cmd.Durable, Arguments: cmd.Arguments})
}

// CompareSNSExchange is CompareSNSTopic for a topic that is described as an exchange.
func (x *Metadata) CompareSNSExchange(s *ExchangeSpec) (exists bool, err error) {
	asked, err := checkSNSDeclaration(&route.DeclareExchange{
		Name: s.Name, Type: s.Type, Durable: s.Durable, AutoDelete: s.AutoDelete, Internal: s.Internal, Arguments: s.Arguments,
	})
	old := x.Exchange(s.Tenant, s.Name)
	switch {
	case err != nil || old == nil:
		return false, err
	case asSNSTopic(old) == nil:
		return true, &snsError{"an exchange that is not an SNS topic has this name", route.ErrNotEquivalent}
	}
	return true, sameTopic(asked, old)
}

// CompareSubscription reports whether a queue is subscribed to a topic.
func (x *Metadata) CompareSubscription(tenant, topic, queue string, attributes map[string]string) (exists bool, err error) {
	asked, err := subscriptionRules.parse(attributes)
	if err != nil {
		return false, err
	}
	if _, err := route.CompileFilter(asked[route.FilterPolicy], asked[route.FilterPolicyScope]); err != nil {
		return false, invalidSNS("%v", err)
	}
	if t := x.SNSTopic(tenant, topic); t != nil {
		for _, s := range x.Subscriptions(t) {
			if s.Queue == queue {
				return true, sameSubscription(asked, s.binding)
			}
		}
	}
	return false, nil
}
