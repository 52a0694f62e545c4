package frozen

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// Options holds the dependencies of Protections. All are required, and must be safe for concurrent use.
type Options struct {
	Node  *shard.Node
	Users func() *access.Snapshot
	// IsSNSName reports whether an SNS topic can have a name, and IsSNSTopic whether an exchange, which may be nil, is one.
	IsSNSName  func(string) bool
	IsSNSTopic func(*route.Exchange) bool
}

// Protections answers from a node's current definitions. Its methods take no lock, and are safe for concurrent use.
type Protections struct {
	o           Options
	subscribers atomicptr.Pointer[subscribers]
}

// New returns a node's Protections.
func New(o Options) *Protections { return &Protections{o: o} }

func (p *Protections) exchange(tenant, name string) *route.Exchange {
	return p.o.Node.Routes.Snapshot().Exchange(shard.TenantKey(tenant), name)
}

// hasAttributes reports whether an exchange, which may be nil, is an SNS topic with SNS attributes.
func (p *Protections) hasAttributes(x *route.Exchange) bool {
	return p.o.IsSNSTopic(x) && x.Arguments.SNSAttributes() != nil
}

// DeniesSNSTopic reports whether r is an SNS topic, and a rule denies the user the action on topics of its name.
func (p *Protections) DeniesSNSTopic(who access.Principal, a access.Action, r access.Resource) bool {
	if r.Type != access.Exchange ||
		!p.o.Users().Denies(who, a, access.Resource{Tenant: shard.TenantKey(r.Tenant), Type: access.Topic, Name: r.Name}) {
		return false
	}
	return r.Naming == access.SNSName || p.hasAttributes(p.exchange(r.Tenant, r.Name))
}

// PossibleSNSTopic returns an exchange as a resource to which denials on topics apply, whatever the exchange is now.
func (p *Protections) PossibleSNSTopic(tenant, exchange string) access.Resource {
	r := access.Resource{Tenant: tenant, Type: access.Exchange, Name: exchange}
	if p.o.IsSNSName(exchange) {
		r.Naming = access.SNSName
	}
	return r
}

// WouldRestrict reports whether any user has a denial on a topic's name.
func (p *Protections) WouldRestrict(tenant, name string) bool {
	return shard.TenantKey(tenant) == "" && p.o.Users().HasDenialFor(access.Topic, name)
}

// Restricts reports whether an exchange is a restricted SNS topic.
func (p *Protections) Restricts(tenant, name string) bool {
	return p.hasAttributes(p.exchange(tenant, name)) && p.WouldRestrict(tenant, name)
}

// Exposes reports whether a name has a denial that does not cover it yet, so that a denied user may own its exchange.
func (p *Protections) Exposes(tenant, name string) bool {
	return !p.hasAttributes(p.exchange(tenant, name)) && p.WouldRestrict(tenant, name)
}

// RestrictedTopics returns the names of the restricted SNS topics, sorted.
func (p *Protections) RestrictedTopics() (names []string) {
	for _, x := range p.o.Node.Routes.Snapshot().Exchanges("") {
		if p.Restricts("", x.Name) {
			names = append(names, x.Name)
		}
	}
	return names
}

// IsUnprotected reports whether an SNS topic is unprotected, so that a denied user may have bound to it.
func (p *Protections) IsUnprotected(topic *route.Exchange) bool {
	return topic.Arguments.SNSAttribute(route.Region) == "" &&
		p.WouldRestrict(topic.Tenant, topic.Name) && topic.Arguments.SNSAttributes() == nil
}

// Obstruction is an unprotected SNS topic: SNS refuses every user's publishes and changes, because of Denials.
type Obstruction struct {
	Topic   string
	Denials []access.Rule
}

// Obstructions returns the unprotected SNS topics, sorted by name.
func (p *Protections) Obstructions() (all []Obstruction) {
	for _, x := range p.o.Node.Routes.Snapshot().Exchanges("") {
		if p.o.IsSNSTopic(x) && p.IsUnprotected(x) {
			rules := p.o.Users().FindRules(access.RuleQuery{Name: x.Name, Covering: true})
			all = append(all, Obstruction{x.Name, slices.DeleteFunc(rules, func(r access.Rule) bool { return !r.Deny || r.Type != access.Topic })})
		}
	}
	return all
}
