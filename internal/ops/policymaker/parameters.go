package policymaker

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/bridge/federation"
	"github.com/polylog-mq/polylog/internal/bridge/link"
	"github.com/polylog-mq/polylog/internal/bridge/shovel"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/regex"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/client"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// AuthorizeParameter checks a valid parameter that the user sets. AuthorizeExisting checks the one that it replaces.
func (u *User) AuthorizeParameter(p *metadata.Parameter) error {
	switch {
	case u.Administrator:
	case p.Component == shovel.Component:
		return u.authorizeShovel(p)
	case p.Component == federation.Upstream:
		return cmp.Or(u.authorizeUpstream(p), u.authorizeTrust(p), u.AuthorizeFederated(p))
	case p.Component == federation.UpstreamSet:
		members := func(upstream *metadata.Parameter) bool { return hasMember(p, upstream) }
		return cmp.Or(u.authorizeUpstreams(p.Tenant, members), u.authorizeTrust(p), u.AuthorizeFederated(p))
	}
	return nil
}

// authorizeTrust checks that the user may set trust-user-id on an upstream or set. That option lets
// the upstream server choose any user-id.
func (u *User) authorizeTrust(p *metadata.Parameter) error {
	for _, fields := range upstreamSettings(p) {
		var trust bool
		if link.Boolean(&trust, fields["trust-user-id"]) == nil && trust && !u.impersonates() {
			return fmt.Errorf("user '%s' may not set trust-user-id: that needs the tag %s", u.Who.Name, rabbit.ImpersonatorTag)
		}
	}
	return nil
}

// authorizeUpstream requires the user to have all permissions in each local vhost that the
// upstream's URIs reach without the user's credentials. Policies and upstream sets decide only
// later what the link reads and declares in those vhosts.
func (u *User) authorizeUpstream(p *metadata.Parameter) error {
	fields, err := link.ReadFields(p.Value)
	if err != nil {
		return err
	}
	var uris []*client.URI
	if err := link.URIs(&uris, fields["uri"], route.TenantName(p.Tenant)); err != nil {
		return err
	}
	rights := u.Broker.Metadata.AccessSnapshot()
	for _, vhost := range u.withoutLogin(uris) {
		lacks := func(a access.Action) bool { return !rights.PermitsAll(u.Who.Name, a, shard.TenantKey(vhost)) }
		if lacks(access.Create) || lacks(access.Produce) || lacks(access.Consume) || len(u.denials(vhost)) > 0 {
			return fmt.Errorf("upstream '%s' can read everything in vhost '%s', and user '%s' may not: put a user other than guest and its password into the URI",
				p.Name, vhost, u.Who.Name)
		}
	}
	return nil
}

// authorizeUpstreams checks that the user may use the selected upstreams of a vhost.
func (u *User) authorizeUpstreams(vhost string, selects func(*metadata.Parameter) bool) (err error) {
	for _, p := range u.Broker.Metadata.Parameters() {
		if p.Component == federation.Upstream && shard.TenantKey(p.Tenant) == shard.TenantKey(vhost) && selects(&p) {
			err = cmp.Or(err, u.authorizeUpstream(&p))
		}
	}
	return err
}

// AuthorizeFederated refuses a change or deletion of an upstream or upstream set that a policy can use, unless the user
// could change that policy. A link writes to the policy's objects with the server's rights.
func (u *User) AuthorizeFederated(p *metadata.Parameter) error {
	for _, policy := range u.policies(p.Tenant) {
		if u.usedBy(policy)(p) && u.AuthorizeScope(policy) != nil {
			return fmt.Errorf("policy '%s' can use %s '%s' for names on which user '%s' has a denial: ask an administrator",
				policy.Name, p.Component, p.Name, u.Who.Name)
		}
	}
	return nil
}

// usedBy returns a function that reports whether a parameter is an upstream or set that a policy selects.
func (u *User) usedBy(p *metadata.Policy) func(*metadata.Parameter) bool {
	set := &metadata.Parameter{
		Key: metadata.ParameterKey{Component: federation.UpstreamSet, Tenant: p.Tenant, Name: p.Definition.Text("federation-upstream-set")},
	}
	set.Value = u.Broker.Metadata.Parameter(set.Key)
	return func(x *metadata.Parameter) bool {
		if x.Component != federation.Upstream {
			return x.Component == set.Component && x.Name == set.Name
		}
		if _, ok := p.Definition.Lookup("federation-upstream-pattern"); ok {
			pattern, err := regex.Compile(p.Definition.Text("federation-upstream-pattern"))
			return err == nil && pattern.Match(x.Name)
		}
		return p.Definition.Text("federation-upstream") == x.Name || set.Name == federation.AllUpstreams || hasMember(set, x)
	}
}

// hasMember reports whether a set names an upstream.
func hasMember(set, upstream *metadata.Parameter) bool {
	return slices.ContainsFunc(upstreamSettings(set), func(member link.Fields) bool { return member["upstream"] == upstream.Name })
}

// upstreamSettings returns the fields of an upstream, or of each member of a set. Other parameters have none.
func upstreamSettings(p *metadata.Parameter) (all []link.Fields) {
	if p.Component == federation.UpstreamSet {
		all, _ = federation.Members(p.Name, p.Value) // the value has been validated
	} else if fields, err := link.ReadFields(p.Value); err == nil && p.Component == federation.Upstream {
		all = append(all, fields)
	}
	return all
}
