package frozen

import (
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// This file keeps a denied user from reaching an SNS topic through a federation link, a policy or a shovel, and from
// preparing a route while the denial does not apply.

// IndirectRefusal returns an *access.Explained if an action on r would get around a denial on an SNS topic. r.Tenant is
// "" for the default tenant, and t is the topic or queue that r names, or nil.
func (p *Protections) IndirectRefusal(who access.Principal, a access.Action, r access.Resource, t *shard.Topic) error {
	if r.Tenant != "" || r.Type != access.Topic && r.Type != access.Exchange {
		return nil
	}
	if t != nil {
		r.Name = t.Name
	}
	if topic := route.LinkedExchange(r.Name); topic != "" && p.hasAttributes(p.exchange("", topic)) && p.DeniesLink(who, "", r.Name) {
		return &access.Explained{Refusal: access.Refusal(who, a, r), Reason: "it belongs to the denied SNS topic '" + topic + "'"}
	}
	if a != access.Create || t != nil || r.Type == access.Exchange && (r.Name == "" || p.exchange("", r.Name) != nil) {
		return nil
	}
	for _, policy := range p.o.Node.Routes.Snapshot().TargetPolicies() {
		topic := route.ExchangeBehind(policy.Target(r.Type == access.Exchange))
		if p.DeniesSNSTopic(who, access.Produce, access.Resource{Type: access.Exchange, Name: topic}) && policy.Matches(r.Name) {
			reason := "policy '" + policy.Name + "' would route it to the denied SNS topic '" + topic + "'"
			return &access.Explained{Refusal: access.Refusal(who, a, r), Reason: reason}
		}
	}
	return nil
}

// DeniesLink reports whether name is a route.LinkName that the user could not use if its exchange were an SNS topic. Any
// right on such an object can redirect its messages, so a denial of reading or of writing refuses all actions.
func (p *Protections) DeniesLink(who access.Principal, tenant, name string) bool {
	topic := p.PossibleSNSTopic(tenant, route.LinkedExchange(name))
	return topic.Name != "" && (p.DeniesSNSTopic(who, access.Consume, topic) || p.DeniesSNSTopic(who, access.Produce, topic))
}

// LastingRefusal refuses a right that a shovel would keep using after its exchange has become a denied SNS topic.
func (p *Protections) LastingRefusal(who access.Principal, right access.Right) error {
	a, r := right.Action, right.Resource
	if r.Type == access.Exchange && p.DeniesSNSTopic(who, a, p.PossibleSNSTopic(r.Tenant, r.Name)) {
		return access.Refusal(who, a, r)
	}
	if p.DeniesLink(who, r.Tenant, r.Name) {
		return fmt.Errorf("'%s' belongs to a topic on which user '%s' has a denial", r.Name, who.Name)
	}
	return nil
}

// DeniedMatch returns an existing SNS topic that a policy's pattern matches, and on which the user is denied one of the
// actions. It returns "" if there is none.
func (p *Protections) DeniedMatch(who access.Principal, tenant string, pattern access.Pattern, actions []access.Action) string {
	for _, x := range p.o.Node.Routes.Snapshot().Exchanges(shard.TenantKey(tenant)) {
		r := access.Resource{Tenant: tenant, Type: access.Exchange, Name: x.Name}
		if pattern.Match(x.Name) && slices.ContainsFunc(actions, func(a access.Action) bool { return p.DeniesSNSTopic(who, a, r) }) {
			return x.Name
		}
	}
	return ""
}

// DeniesSomeUser reports whether any user has a denial that covers r. It stands in for the denials of a link's author
// whose rules may be gone.
func (p *Protections) DeniesSomeUser(r access.Resource) bool {
	if r.Type == access.Exchange && r.Naming != access.SNSName {
		return p.Restricts(r.Tenant, r.Name)
	}
	return p.WouldRestrict(r.Tenant, r.Name)
}

// Proposer is the user for whom a definition is proposed. No denial applies to the zero value.
type Proposer struct {
	Who access.Principal
	// Unknown says that any user may be behind the request, so that the denials of all users apply.
	Unknown bool
}

// BindingProposer returns the proposer of a binding to an exchange. A federation link that has no login of its own binds
// for whichever user has declared the downstream exchange.
func BindingProposer(who access.Principal, destination string) Proposer {
	if who.Via == access.ViaClient && (who.Name == "" || who.Name == access.GuestName) && route.LinkedExchange(destination) != "" {
		return Proposer{Unknown: true}
	}
	return Proposer{Who: who}
}

// UseRefusal returns the error with which actions on an exchange of the default tenant would be refused if the exchange
// were an SNS topic, or nil.
func (p *Protections) UseRefusal(by Proposer, exchange string, actions []access.Action) error {
	if by.Unknown && p.WouldRestrict("", exchange) {
		return fmt.Errorf("%w: the SNS topic '%s' has a denial, so log in as a user other than guest", access.ErrDenied, exchange)
	}
	if by.Who.Name == "" {
		return nil
	}
	r := access.Resource{Type: access.Exchange, Name: exchange, Naming: access.SNSName}
	for _, a := range actions {
		if p.DeniesSNSTopic(by.Who, a, r) || p.IndirectRefusal(by.Who, a, r, nil) != nil {
			return access.Refusal(by.Who, a, r)
		}
	}
	return nil
}
