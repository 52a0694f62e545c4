package metadata

import (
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

// deniesIndirectly reports whether an action on r would get around a denial on an SNS topic. t is the topic or
// queue that r names, or nil.
func (x *Metadata) deniesIndirectly(who access.Principal, a access.Action, r access.Resource, t *shard.Topic) bool {
	if r.Tenant != "" || r.Type != access.Topic && r.Type != access.Exchange {
		return false
	}
	denies := func(a access.Action, topic string) bool {
		return x.deniesSNSTopic(who, a, access.Resource{Type: access.Exchange, Name: topic})
	}
	if t != nil {
		r.Name = t.Name
	}
	// Any right on a link's objects is enough to redirect its messages, so either denial refuses all actions.
	if topic := LinkedExchange(r.Name); topic != "" && (denies(access.Consume, topic) || denies(access.Produce, topic)) {
		return true
	}
	if a != access.Create || t != nil || r.Type == access.Exchange && x.Exchange("", r.Name) != nil {
		return false
	}
	return slices.ContainsFunc(x.node.Routes.Snapshot().TargetPolicies(), func(p *Policy) bool {
		return denies(access.Produce, p.Target(r.Type == access.Exchange)) && p.Matches(r.Name)
	})
}

// queuePolicies returns the policy and the operator policy of a queue, nil for none. A restricted link's queue gets
// only the latter, since a denied user's pattern can match its name. Only the group's loop calls it.
func (m *machine) queuePolicies(tenant, name string, q *route.Queue) (user, operator *Policy) {
	if user, operator = m.routes.QueuePolicies(tenant, name, q); m.meta.IsRestrictedLink(tenant, name) {
		user = nil
	}
	return user, operator
}
