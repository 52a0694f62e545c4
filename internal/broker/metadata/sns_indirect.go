package metadata

import (
	"cmp"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// This file extends a denial on an SNS topic to the objects that reach the topic without a subscription: those of a
// federation link, and new ones that a policy would connect to it (ADR 67).

// A federation link names its queue and exchanges at the upstream as RabbitMQ does: linkPrefix, the federated
// exchange, linkArrow and the downstream.
const (
	linkPrefix = "federation: "
	linkArrow  = " -> "
)

// linkQueues selects the queues of links for a policy pass.
var linkQueues = route.PrefixScope(linkPrefix)

// LinkName returns the name of a federation link's queue at its upstream. Its exchanges add a suffix to it.
func LinkName(exchange, downstream string) string {
	return linkPrefix + exchange + linkArrow + downstream
}

// LinkedExchange returns the exchange in a LinkName, or "" for any other name.
func LinkedExchange(name string) string {
	if rest, ok := strings.CutPrefix(name, linkPrefix); ok {
		if exchange, _, ok := strings.Cut(rest, linkArrow); ok {
			return exchange
		}
	}
	return ""
}

// IsRestrictedLink reports whether a queue or exchange belongs to a federation link of a restricted SNS topic. The
// default exchange must not route to such a queue. It takes no lock.
func (x *Metadata) IsRestrictedLink(tenant, name string) bool {
	topic := LinkedExchange(name)
	return topic != "" && x.IsRestrictedSNSTopic(tenant, topic)
}

// indirectDenial returns an *access.Explained if an action on r would get around a denial on an SNS topic. t is the topic
// or queue that r names, or nil.
func (x *Metadata) indirectDenial(who access.Principal, a access.Action, r access.Resource, t *shard.Topic) error {
	if r.Tenant != "" || r.Type != access.Topic && r.Type != access.Exchange {
		return nil
	}
	if t != nil {
		r.Name = t.Name
	}
	if topic := LinkedExchange(r.Name); topic != "" && coveredByDenials(x.Exchange("", topic)) && x.DeniesLink(who, "", r.Name) {
		return &access.Explained{Refusal: access.Refusal(who, a, r), Reason: "it belongs to the denied SNS topic '" + topic + "'"}
	}
	if a != access.Create || t != nil || r.Type == access.Exchange && x.Exchange("", r.Name) != nil {
		return nil
	}
	for _, p := range x.node.Routes.Snapshot().TargetPolicies() {
		topic := topicBehind(p.Target(r.Type == access.Exchange))
		if x.deniesSNSTopic(who, access.Produce, access.Resource{Type: access.Exchange, Name: topic}) && p.Matches(r.Name) {
			return &access.Explained{Refusal: access.Refusal(who, a, r), Reason: "policy '" + p.Name + "' would route it to the denied SNS topic '" + topic + "'"}
		}
	}
	return nil
}

// DeniesLink reports whether name is a LinkName that the user could not use if its exchange were an SNS topic. Any
// right on such an object can redirect its messages, so a denial of reading or of writing refuses all actions. It takes no lock.
func (x *Metadata) DeniesLink(who access.Principal, tenant, name string) bool {
	topic := PossibleSNSTopic(shard.TenantKey(tenant), LinkedExchange(name))
	return topic.Name != "" && (x.deniesSNSTopic(who, access.Consume, topic) || x.deniesSNSTopic(who, access.Produce, topic))
}

// topicBehind returns the exchange in a LinkName, and any other name as it is.
func topicBehind(name string) string { return cmp.Or(LinkedExchange(name), name) }

// linkRefusal refuses to delete an SNS topic while a federation link depends on it. A running link would miss the first
// messages of a new topic of that name, and a restricted link's queue would lose its protection. Only the group's loop calls it.
func (m *machine) linkRefusal(client shard.Client, cmd route.Command) error {
	c, ok := cmd.(*route.DeleteExchange)
	if !ok {
		return nil
	}
	x := m.meta.Exchange(c.Tenant, c.Name)
	if !coveredByDenials(x) {
		return nil
	}
	isLink := func(name string) bool { return LinkedExchange(name) == c.Name }
	if !m.meta.HasDenial(c.Tenant, c.Name) && (client == shard.NoClient || !slices.ContainsFunc(m.meta.BoundExchanges(x), isLink)) {
		return nil
	}
	for t := range m.meta.TopicsOf(c.Tenant) {
		if isLink(t.Name) {
			return invalidSNS("the topic is federated: first remove the federation link, which would create it again; if the link is gone, delete its queue '%s' on this cluster", t.Name)
		}
	}
	return nil
}

// hasDeniedAuthor reports whether a referrer of a topic is a policy that its author could not have defined if the topic
// had existed. Only the group's loop calls it.
func (m *machine) hasDeniedAuthor(r Referrer, topic string) bool {
	return r.Kind == ByPolicy && slices.ContainsFunc(m.routes.Policies("", false), func(p *Policy) bool {
		if p.Name != r.Name || p.Author == "" {
			return false
		}
		actions := []access.Action{access.Produce}
		if p.Matches(topic) {
			actions = PolicyActions()
		}
		return m.meta.denialOf(ClientFor(AuthorPrincipal(p.Author), shard.NoClient), exchangeUse{topic, actions}) != nil
	})
}

// queuePolicies returns the policy and the operator policy of a queue, nil for none. A restricted link's queue ignores a
// policy whose author is denied the topic, or was deleted. Only the group's loop calls it.
func (m *machine) queuePolicies(tenant, name string, q *route.Queue) (user, operator *Policy) {
	user, operator = m.routes.QueuePolicies(tenant, name, q)
	if user == nil || user.Author == "" || !m.meta.IsRestrictedLink(tenant, name) {
		return user, operator
	}
	return m.routes.QueuePolicyExcept(tenant, name, q, func(p *Policy) bool {
		return p.Author != "" && (m.meta.User(p.Author) == nil || m.meta.DeniesLink(AuthorPrincipal(p.Author), tenant, name))
	}), operator
}

// recheckLinkPolicies follows a change of denials, or of the exchanges that they cover, since queuePolicies depends on
// both. Only the group's loop calls it.
func (m *machine) recheckLinkPolicies() {
	if !slices.Contains(m.policyPass.next, linkQueues) && m.routes.HasAuthoredPolicy() {
		m.startPolicyPass(linkQueues)
	}
}
