package policymaker

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// AuthorizePolicy checks a policy that the user sets, and the one that it replaces.
func (u *User) AuthorizePolicy(p *metadata.Policy) error {
	if u.Administrator {
		return nil
	}
	err := u.AuthorizeScope(p)
	for _, old := range u.policies(p.Tenant) {
		if old.Name == p.Name {
			err = cmp.Or(err, u.AuthorizeScope(old))
		}
	}
	return cmp.Or(err, u.authorizeUpstreams(p.Tenant, u.usedBy(p)), access.Require(metadata.PolicyNeeds(p), u.unlessDenied))
}

// unlessDenied authorizes a right that the tag grants.
func (u *User) unlessDenied(r access.Right) error {
	if u.Broker.Metadata.Denies(u.Who, r.Action, r.Resource) {
		return u.Broker.Authorize(u.Who, r.Action, r.Resource)
	}
	return nil
}

// AuthorizeScope refuses a policy if its pattern matches any name that one of the user's deny rules covers, whether or
// not an object has that name yet. Deleting a policy needs no more than this.
func (u *User) AuthorizeScope(p *metadata.Policy) error {
	denials, meta := u.denials(p.Tenant), u.Broker.Metadata
	if u.Administrator || len(denials) == 0 {
		return nil
	}
	pattern, err := access.NewPattern(p.Pattern)
	if err != nil {
		return err
	}
	refusal := func(what string) error {
		return fmt.Errorf("policy '%s' can apply to %s: use a narrower pattern, such as ^name$ or ^prefix, or ask an administrator", p.Name, what)
	}
	toQueues, toExchanges := p.ApplyTo != route.ToExchanges, p.ApplyTo == route.ToExchanges || p.ApplyTo == route.ToAll
	for _, r := range denials {
		switch {
		case r.Type == access.Exchange && !toExchanges, r.Type == access.Topic && !toQueues, !r.MayOverlap(pattern):
		case r.Matching == access.ByRegex:
			return fmt.Errorf("policy '%s' may overlap with the rule \"%s\": use a pattern of the form ^name$, or ask an administrator", p.Name, r)
		default:
			return refusal("names of the rule \"" + r.String() + "\"")
		}
	}
	actions := metadata.PolicyActions()
	if !toQueues {
		if topic := meta.Frozen().DeniedMatch(u.Who, p.Tenant, pattern, actions); topic != "" {
			return refusal("the SNS topic '" + topic + "', on which user '" + u.Who.Name + "' has a denial")
		}
		return nil
	}
	for t := range meta.TopicsOf(p.Tenant) { // a deny rule may use another name of the same object
		r := access.Resource{Tenant: p.Tenant, Type: access.Topic, Name: t.Name}
		if pattern.Match(t.Name) && slices.ContainsFunc(actions, func(a access.Action) bool { return meta.Denies(u.Who, a, r) }) {
			return refusal("'" + t.Name + "', on which user '" + u.Who.Name + "' has a denial")
		}
	}
	return nil
}
