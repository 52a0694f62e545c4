package metadata

import (
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// A denial on a topic's name covers the SNS topic, but not a plain exchange or a name that no exchange has (ADR 62).
// This file keeps a denied user from preparing a route while the denial does not apply, and using it afterwards.

// deniesSNSTopic reports whether r is an SNS topic, and a rule denies the action on topics of its name.
// An exchange without SNS attributes counts only in requests of SNS: AMQP applications often give an
// exchange the name of a queue, and a rule for that queue must not stop them.
func (x *Metadata) deniesSNSTopic(who access.Principal, a access.Action, r access.Resource) bool {
	if r.Type != access.Exchange || !x.users.Load().Denies(who, a, access.Resource{Tenant: r.Tenant, Type: access.Topic, Name: r.Name}) {
		return false
	}
	t := x.SNSTopic(r.Tenant, r.Name)
	return r.Naming == access.SNSName || t != nil && t.Arguments.SNSAttributes() != nil
}

// hasDenial reports whether a deny rule, for any user, matches a topic's name.
func (x *Metadata) hasDenial(tenant, name string) bool {
	return shard.TenantKey(tenant) == "" && x.users.Load().HasDenialFor(access.Topic, name)
}

// IsRestrictedSNSTopic reports whether an exchange is an SNS topic to which a denial applies, for any user. It takes no lock.
func (x *Metadata) IsRestrictedSNSTopic(tenant, name string) bool {
	t := x.SNSTopic(tenant, name)
	return t != nil && t.Arguments.SNSAttributes() != nil && x.hasDenial(tenant, name)
}

// deniesAsSNSTopic reports whether an action would be denied if the name were an SNS topic's.
func (x *Metadata) deniesAsSNSTopic(who access.Principal, a access.Action, tenant, name string) bool {
	return x.Denies(who, a, access.Resource{Tenant: tenant, Type: access.Exchange, Name: name, Naming: access.SNSName})
}

// CheckProtected returns an error that wraps ErrInvalidArgument if a denial matches the topic's name, but has not applied
// to it because it has no SNS attributes. The denied user may then have bound to it. It takes no lock.
func (x *Metadata) CheckProtected(t *SNSTopic) error {
	if t.Arguments.SNSAttribute(route.Region) != "" || !x.hasDenial(t.Tenant, t.Name) || t.Arguments.SNSAttributes() != nil {
		return nil
	}
	return invalidSNS("'%s' is a plain AMQP exchange, so the denial on that name does not protect it. Delete it, or have an "+
		"administrator run `polylog sns alter %[1]s --tag reviewed=yes` and review its bindings, its alternate exchange and the routes to it", t.Name)
}

// Referrer is a policy, exchange or queue whose settings route messages to or from an exchange.
type Referrer struct{ Kind, Name string }

// The kinds of referrers.
const (
	ByPolicy   = "policy"
	ByExchange = "exchange"
	ByQueue    = "queue"
)

// Trust reports whether an administrator has asked for a referrer's route, so that it may exist before a topic with a
// denied name. It runs on the metadata group's loop, and must not block. A nil Trust trusts no referrer.
type Trust func(r Referrer, topic string) bool

// DeadLetterTopics returns the SNS topics that queues of the default tenant have declared as their dead-letter
// exchanges, by queue. It takes no lock.
func (x *Metadata) DeadLetterTopics() map[string]string {
	topics := map[string]string{}
	for t := range x.TopicsOf(DefaultTenant) {
		if t.Definition == nil {
			continue
		}
		if s, err := declaredSettings(t.Definition); err == nil && x.SNSTopic(DefaultTenant, s.DeadLetterExchange) != nil {
			topics[t.Name] = s.DeadLetterExchange
		}
	}
	return topics
}

// checkUnrouted refuses a new topic with a denied name if a setting already routes messages to or from that name. Only
// the group's loop calls it.
func (x *Metadata) checkUnrouted(tenant, name string, trusts Trust) error {
	if !x.hasDenial(tenant, name) {
		return nil
	}
	for _, r := range x.machine.referrers(tenant, name) {
		if trusts == nil || !trusts(r, name) {
			return invalidSNS("the %s '%s' routes messages through an exchange '%s', and the denial on that name was not checked when it was set up. "+
				"Remove that setting first; or declare a durable fanout exchange '%[3]s', and have an administrator tag it with `polylog sns alter`", r.Kind, r.Name, name)
		}
	}
	return nil
}

// referrers returns the referrers of an exchange that does not exist yet. A route that a policy sets counts only for the policy.
func (m *machine) referrers(tenant, name string) (all []Referrer) {
	for _, p := range m.routes.Policies(tenant, false) {
		if p.RoutesThrough(name) {
			all = append(all, Referrer{ByPolicy, p.Name})
		}
	}
	for _, x := range m.routes.Snapshot().Exchanges(tenant) {
		if _, declared := x.Arguments.Lookup("alternate-exchange"); declared && x.Alternate == name {
			all = append(all, Referrer{ByExchange, x.Name})
		}
	}
	for _, t := range m.catalog.Topics() {
		if t.Tenant != tenant || t.Lease == nil {
			continue
		}
		if s, err := declaredSettings(definitionOf(t)); err == nil && s.DeadLetterExchange == name {
			all = append(all, Referrer{ByQueue, t.Name})
		}
	}
	return all
}

// DeclareExchangeFor is DeclareExchange for a user who has the permissions for a plain exchange. With SNS attributes,
// the user's denials on topics apply too (access.ErrDenied).
func (x *Metadata) DeclareExchangeFor(who access.Principal, client shard.Client, s *ExchangeSpec, done func(created bool, err error)) {
	needs := []access.Action{access.Create}
	if _, ok := s.Arguments.Lookup("alternate-exchange"); ok {
		needs = append(needs, access.Consume)
	}
	for _, a := range needs {
		if s.Arguments.SNSAttributes() != nil && x.deniesAsSNSTopic(who, a, s.Tenant, s.Name) {
			done(false, access.Refusal(who, a, access.Resource{Tenant: s.Tenant, Type: access.Exchange, Name: s.Name}))
			return
		}
	}
	x.DeclareExchange(client, s, done)
}

// BindFor is Bind for a user who had the permissions a moment ago. It does not leave the user bound to a denied SNS
// topic that has been created since: the error then wraps access.ErrDenied.
func (x *Metadata) BindFor(who access.Principal, client shard.Client, b *Binding, by uint64, done func(error)) {
	before, err := x.deniedEnds(who, b)
	if err != nil {
		done(err)
		return
	}
	x.Bind(client, b, by, func(err error) {
		after, refusal := x.deniedEnds(who, b)
		if err != nil || refusal == nil || after == before || before == ([2]route.ID{}) {
			done(err)
			return
		}
		x.Unbind(shard.NoClient, b, by, func(error) { done(refusal) }) // a topic has replaced the plain exchange
	})
}

// deniedEnds returns the ids of a binding's source and destination, where a denial matches their names. It also returns
// an error unless those are plain exchanges. A missing one counts, since it could be a topic before the binding commits.
func (x *Metadata) deniedEnds(who access.Principal, b *Binding) (ids [2]route.ID, err error) {
	check := func(a access.Action, name string) route.ID {
		if !x.deniesAsSNSTopic(who, a, b.Tenant, name) {
			return 0
		}
		exchange := x.Exchange(b.Tenant, name)
		if exchange == nil {
			err = &route.NotFoundError{What: "exchange", Name: name, Tenant: shard.TenantKey(b.Tenant)}
			return 0
		}
		if asSNSTopic(exchange) != nil && exchange.Arguments.SNSAttributes() != nil {
			err = access.Refusal(who, a, access.Resource{Tenant: b.Tenant, Type: access.Exchange, Name: name})
		}
		return exchange.ID
	}
	if ids[0] = check(access.Consume, b.Source); b.ToExchange {
		ids[1] = check(access.Produce, b.Destination)
	}
	return ids, err
}
