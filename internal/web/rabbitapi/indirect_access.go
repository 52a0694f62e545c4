package rabbitapi

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/polylog-mq/polylog/internal/bridge/federation"
	"github.com/polylog-mq/polylog/internal/bridge/link"
	"github.com/polylog-mq/polylog/internal/bridge/shovel"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/regex"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/protocol/amqp"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/client"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/state/access"
	routing "github.com/polylog-mq/polylog/internal/state/route"
)

// Shovels, federation links and policies act with the server's rights. When a user defines such
// an object, this file checks that the user could perform the same actions directly.
// Administrators are exempt, since they can give themselves any right.

// forbidden writes an authorization error response if err is not nil, and reports whether it
// wrote one.
func (q *request) forbidden(err error) bool {
	if err != nil {
		fail(q.w, http.StatusUnauthorized, "not_authorised", err.Error())
	}
	return err != nil
}

func (q *request) principal() access.Principal { return access.Principal{Name: q.user, Host: q.host} }

func (q *request) authorize(a access.Action, vhost string, t access.Type, name string) error {
	return q.broker.Authorize(q.principal(), a, access.Resource{Tenant: vhost, Type: t, Name: name})
}

// checkLineBreaks refuses names from which AMQP would remove line breaks, since that would reach another object than
// the authorized one. A name may be nil.
func checkLineBreaks(names ...*string) error {
	for _, name := range names {
		if name != nil && withoutLineBreaks(*name) != *name {
			return fmt.Errorf("the name %q has a line break: remove it", *name)
		}
	}
	return nil
}

// authorizeLasting authorizes a shovel's use of an exchange. Denials on topics apply whatever the name is now, because
// the shovel keeps using it once it is an SNS topic.
func (q *request) authorizeLasting(a access.Action, vhost, exchange string) error {
	return cmp.Or(q.broker.Authorize(q.principal(), a, metadata.PossibleSNSTopic(vhost, exchange)), q.authorizeLinkName(vhost, exchange))
}

// authorizeLinkName is authorizeLasting for a queue or exchange that is named like a federation link's.
func (q *request) authorizeLinkName(vhost, name string) error {
	if q.broker.Metadata.DeniesLink(q.principal(), vhost, name) {
		return fmt.Errorf("'%s' belongs to a topic on which user '%s' has a denial", name, q.user)
	}
	return nil
}

func (q *request) denies(a access.Action, vhost, queue string) bool {
	return q.broker.Metadata.Denies(q.principal(), a, access.Resource{Tenant: vhost, Type: access.Topic, Name: queue})
}

func (q *request) deniesSNSTopic(a access.Action, vhost, topic string) bool {
	return q.broker.Metadata.Denies(q.principal(), a, access.Resource{Tenant: vhost, Type: access.Exchange, Name: topic})
}

// withoutLogin returns the local vhosts that the URIs can access without the user's own credentials.
func (q *request) withoutLogin(uris []*client.URI) (vhosts []string) {
	for _, u := range uris {
		if link.WithoutLogin(u, q.broker.Metadata.AccessSnapshot()) {
			vhosts = append(vhosts, u.Vhost)
		}
	}
	return vhosts
}

// authorizeParameter returns why the user may not set a valid parameter.
func (q *request) authorizeParameter(p *parameterInfo) error {
	switch {
	case q.admin:
	case (*ops.Parameter)(p).RefersToSecret():
		return errors.New("only administrators may give a password as a reference, because the URI's host receives the server's secret")
	case p.Component == shovel.Component:
		return q.authorizeShovel(p)
	case p.Component == federation.Upstream:
		return cmp.Or(q.authorizeUpstream(p), q.authorizeTrust(p), q.authorizeFederated(p))
	case p.Component == federation.UpstreamSet:
		return cmp.Or(q.authorizeUpstreams(p.Vhost, p.hasMember), q.authorizeTrust(p), q.authorizeFederated(p))
	}
	return nil
}

func (q *request) authorizeShovel(p *parameterInfo) error {
	c, err := shovel.Parse(p.Name, p.Value)
	if err != nil {
		return err
	}
	for _, vhost := range q.withoutLogin(c.Source.URIs) {
		err = cmp.Or(err, checkLineBreaks(&c.Source.Queue, &c.Source.Exchange), q.authorizeSource(vhost, &c.Source))
	}
	for _, vhost := range q.withoutLogin(c.Destination.URIs) {
		err = cmp.Or(err, checkLineBreaks(c.Destination.Queue, c.Destination.Exchange),
			q.authorizeDestination(vhost, &c.Destination), q.authorizeUserID(&c.Destination.Properties))
	}
	if err != nil {
		return fmt.Errorf("%w (a URI needs your own rights on this server, unless it has the password of a user other than guest)", err)
	}
	return nil
}

func (q *request) authorizeSource(vhost string, from *shovel.Source) error {
	if from.Exchange != "" {
		return q.authorizeExchange(access.Consume, vhost, from.Exchange, &from.Key)
	}
	return cmp.Or(q.authorize(access.Consume, vhost, access.Topic, from.Queue), q.authorizeDeclare(vhost, from.Queue, from.Arguments, from.Predeclared))
}

func (q *request) authorizeDestination(vhost string, to *shovel.Destination) error {
	stopsWrites := func(r access.Rule) bool { return r.Forbids(access.Produce) }
	switch rights, tenant := q.broker.Metadata.AccessSnapshot(), shard.TenantKey(vhost); {
	case to.Queue != nil:
		err := q.authorize(access.Produce, vhost, access.Topic, *to.Queue)
		if err != nil && !q.denies(access.Produce, vhost, *to.Queue) { // an AMQP client needs only the default exchange
			err = q.authorize(access.Produce, vhost, access.Exchange, "")
		}
		return cmp.Or(err, q.authorizeDeclare(vhost, *to.Queue, to.Arguments, to.Predeclared))
	case to.Exchange != nil && *to.Exchange == "":
		return q.broker.Authorize(q.principal(), access.Produce, access.PublishTo(vhost, "", to.Key).Resource)
	case to.Exchange != nil:
		return q.authorizeExchange(access.Produce, vhost, *to.Exchange, to.Key)
	case !rights.PermitsAll(q.user, access.Produce, tenant), slices.ContainsFunc(rights.Denials(q.principal(), tenant, access.Topic, access.Exchange), stopsWrites):
		return fmt.Errorf("user '%s' may not write to every exchange in vhost '%s': give the shovel a dest-queue or dest-exchange", q.user, vhost)
	}
	return nil
}

// impersonates reports whether the user may publish with another user's user-id.
func (q *request) impersonates() bool {
	u := q.broker.Metadata.User(q.user)
	return u != nil && u.HasTag(amqp.ImpersonatorTag)
}

// authorizeUserID authorizes the properties that a shovel sets on its messages.
func (q *request) authorizeUserID(p *wire.Properties) error {
	if p.Flags&wire.HasUserID == 0 || string(p.UserID) == q.user || q.impersonates() {
		return nil
	}
	return fmt.Errorf("user '%s' may not publish with the user_id '%s': that needs the tag %s", q.user, p.UserID, amqp.ImpersonatorTag)
}

// authorizeTrust checks that the user may set trust-user-id on an upstream or set. That option lets
// the upstream server choose any user-id.
func (q *request) authorizeTrust(p *parameterInfo) error {
	for _, fields := range p.upstreamSettings() {
		var trust bool
		if link.Boolean(&trust, fields["trust-user-id"]) == nil && trust && !q.impersonates() {
			return fmt.Errorf("user '%s' may not set trust-user-id: that needs the tag %s", q.user, amqp.ImpersonatorTag)
		}
	}
	return nil
}

// authorizeExchange authorizes publishing or binding with a routing key; nil stands for any key.
func (q *request) authorizeExchange(a access.Action, vhost, exchange string, key *string) error {
	if err := q.authorizeLasting(a, vhost, exchange); err != nil {
		return err
	}
	if key != nil {
		return q.broker.Metadata.AuthorizeKey(q.principal(), a, access.Resource{Tenant: vhost, Type: access.Exchange, Name: exchange}, *key)
	}
	if q.broker.Metadata.AccessSnapshot().LimitsKeys(q.user, shard.TenantKey(vhost), exchange) {
		return fmt.Errorf("user '%s' may use only some routing keys at exchange '%s': give the shovel a dest-exchange-key", q.user, exchange)
	}
	return nil
}

// authorizeDeclare checks that the user may declare the queue that a shovel declares when the
// queue is missing.
func (q *request) authorizeDeclare(vhost, queue string, arguments wire.Table, predeclared bool) (err error) {
	if err := q.authorizeLinkName(vhost, queue); err != nil || predeclared {
		return err
	}
	if q.broker.Metadata.TopicOf(vhost, queue) == nil {
		err = q.authorize(access.Create, vhost, access.Topic, queue)
	}
	if v, ok := arguments.Get("x-dead-letter-exchange"); ok {
		err = cmp.Or(err, q.authorize(access.Consume, vhost, access.Topic, queue), q.authorizeLasting(access.Produce, vhost, string(v.Raw)))
		var key *string
		if k, ok := arguments.Get("x-dead-letter-routing-key"); ok {
			key = new(string(k.Raw))
		}
		err = cmp.Or(err, q.broker.Authorize(q.principal(), access.Produce, access.PublishTo(vhost, string(v.Raw), key).Resource))
	}
	return err
}

// authorizeUpstream requires the user to have all permissions in each local vhost that the
// upstream's URIs reach without the user's credentials (see withoutLogin). Policies and
// upstream sets decide only later what the link reads and declares in those vhosts.
func (q *request) authorizeUpstream(p *parameterInfo) error {
	fields, err := link.ReadFields(p.Value)
	if err != nil {
		return err
	}
	var uris []*client.URI
	if err := link.URIs(&uris, fields["uri"], p.Vhost); err != nil {
		return err
	}
	rights := q.broker.Metadata.AccessSnapshot()
	for _, vhost := range q.withoutLogin(uris) {
		tenant := shard.TenantKey(vhost)
		lacks := func(a access.Action) bool { return !rights.PermitsAll(q.user, a, tenant) }
		if lacks(access.Create) || lacks(access.Produce) || lacks(access.Consume) || len(rights.Denials(q.principal(), tenant, access.Topic, access.Exchange)) > 0 {
			return fmt.Errorf("upstream '%s' can read everything in vhost '%s', and user '%s' may not: put a user other than guest and its password into the URI",
				p.Name, vhost, q.user)
		}
	}
	return nil
}

// authorizeUpstreams checks that the user may use the selected upstreams of a vhost.
func (q *request) authorizeUpstreams(vhost string, selects func(*parameterInfo) bool) (err error) {
	for _, p := range allParameters(q.broker, []string{vhost}) {
		if p.Component == federation.Upstream && selects(&p) {
			err = cmp.Or(err, q.authorizeUpstream(&p))
		}
	}
	return err
}

// authorizeFederated refuses a change of an upstream or upstream set that a policy can use, unless the user could
// change that policy. A link writes to the policy's objects with the server's rights.
func (q *request) authorizeFederated(p *parameterInfo) error {
	for _, policy := range allPolicies(q.broker, []string{p.Vhost}, false) {
		if !q.usedBy(&policy)(p) {
			continue
		}
		if q.authorizeScope(&policy) != nil {
			return fmt.Errorf("policy '%s' can use %s '%s' for names on which user '%s' has a denial: ask an administrator", policy.Name, p.Component, p.Name, q.user)
		}
	}
	return nil
}

// usedBy returns a function that reports whether a parameter is an upstream or set that a policy selects.
func (q *request) usedBy(p *policyInfo) func(*parameterInfo) bool {
	set := parameterInfo{Component: federation.UpstreamSet}
	set.Name, _ = p.Definition["federation-upstream-set"].(string)
	set.Value = q.broker.Metadata.Parameter(metadata.ParameterKey{Component: set.Component, Tenant: p.Vhost, Name: set.Name})
	return func(x *parameterInfo) bool {
		if x.Component != federation.Upstream {
			return x.Component == set.Component && x.Name == set.Name
		}
		if names, ok := p.Definition["federation-upstream-pattern"].(string); ok {
			pattern, err := regex.Compile(names)
			return err == nil && pattern.Match(x.Name)
		}
		return p.Definition["federation-upstream"] == x.Name || set.Name == federation.AllUpstreams || set.hasMember(x)
	}
}

// hasMember reports whether a set names an upstream.
func (p *parameterInfo) hasMember(upstream *parameterInfo) bool {
	return slices.ContainsFunc(p.upstreamSettings(), func(member link.Fields) bool { return member["upstream"] == upstream.Name })
}

// authorizePolicy returns an error if the user may not set a policy. It also checks the policy
// being replaced.
func (q *request) authorizePolicy(p *policyInfo) error {
	if q.admin {
		return nil
	}
	err := q.authorizeScope(p)
	for _, old := range allPolicies(q.broker, []string{p.Vhost}, false) {
		if old.Name == p.Name {
			err = cmp.Or(err, q.authorizeScope(&old))
		}
	}
	err = cmp.Or(err, q.authorizeUpstreams(p.Vhost, q.usedBy(p)))
	for _, target := range policyTargets(p) {
		if q.broker.Metadata.Denies(q.principal(), target.Action, target.Resource) {
			err = cmp.Or(err, q.broker.Authorize(q.principal(), target.Action, target.Resource))
		}
	}
	return err
}

// policyTargets returns the rights that stand for the places to which a policy sends messages.
func policyTargets(p *policyInfo) (all []access.Right) {
	if alternate, _ := p.Definition["alternate-exchange"].(string); alternate != "" {
		all = append(all, access.PublishTo(p.Vhost, alternate, nil))
	}
	exchange, deadLetters := p.Definition["dead-letter-exchange"].(string)
	if key, ok := p.Definition["dead-letter-routing-key"].(string); ok && key != "" {
		return append(all, access.PublishTo(p.Vhost, exchange, &key))
	}
	if deadLetters {
		all = append(all, access.PublishTo(p.Vhost, exchange, nil))
	}
	return all
}

// authorizeScope refuses a policy if its pattern matches any name that one of the user's deny
// rules covers, whether or not an object has that name yet. A denial on topics covers only the SNS topics that exist.
func (q *request) authorizeScope(p *policyInfo) error {
	denials := q.broker.Metadata.AccessSnapshot().Denials(q.principal(), shard.TenantKey(p.Vhost), access.Topic, access.Exchange)
	if q.admin || len(denials) == 0 {
		return nil
	}
	pattern, err := access.NewPattern(p.Pattern)
	if err != nil {
		return err
	}
	refusal := func(what string) error {
		return fmt.Errorf("policy '%s' can apply to %s: use a narrower pattern, such as ^name$ or ^prefix, or ask an administrator", p.Name, what)
	}
	actions := metadata.PolicyActions()
	if p.ApplyTo == routing.ToExchanges {
		for _, t := range q.broker.Metadata.SNSTopics(p.Vhost) {
			if pattern.Match(t.Name) && slices.ContainsFunc(actions, func(a access.Action) bool { return q.deniesSNSTopic(a, p.Vhost, t.Name) }) {
				return refusal("the SNS topic '" + t.Name + "', on which user '" + q.user + "' has a denial")
			}
		}
	}
	toExchanges := p.ApplyTo == routing.ToExchanges || cmp.Or(p.ApplyTo, routing.ToAll) == routing.ToAll
	for _, r := range denials {
		switch {
		case r.Type == access.Exchange && !toExchanges, r.Type == access.Topic && p.ApplyTo == routing.ToExchanges:
		case !r.MayOverlap(pattern):
		case r.Matching == access.ByRegex:
			return fmt.Errorf("policy '%s' may overlap with the rule \"%s\": use a pattern of the form ^name$, or ask an administrator", p.Name, r)
		default:
			return refusal("names of the rule \"" + r.String() + "\"")
		}
	}
	if p.ApplyTo == routing.ToExchanges {
		return nil
	}
	for t := range q.broker.Metadata.TopicsOf(p.Vhost) { // a deny rule may use another name of the same object
		if pattern.Match(t.Name) && slices.ContainsFunc(actions, func(a access.Action) bool { return q.denies(a, p.Vhost, t.Name) }) {
			return refusal("'" + t.Name + "', on which user '" + q.user + "' has a denial")
		}
	}
	return nil
}
