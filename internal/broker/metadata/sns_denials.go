package metadata

import (
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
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
	return r.Naming == access.SNSName || coveredByDenials(x.Exchange(r.Tenant, r.Name))
}

// PossibleSNSTopic returns an exchange as a resource to which denials on topics apply, whatever the exchange is now.
func PossibleSNSTopic(tenant, exchange string) access.Resource {
	r := access.Resource{Tenant: tenant, Type: access.Exchange, Name: exchange}
	if IsSNSName(exchange) {
		r.Naming = access.SNSName
	}
	return r
}

// HasDenial reports whether a deny rule, for any user, matches a topic's name. It takes no lock.
func (x *Metadata) HasDenial(tenant, name string) bool {
	return shard.TenantKey(tenant) == "" && x.users.Load().HasDenialFor(access.Topic, name)
}

// IsRestrictedSNSTopic reports whether an exchange is an SNS topic to which a denial applies, for any user. It takes no lock.
func (x *Metadata) IsRestrictedSNSTopic(tenant, name string) bool {
	return coveredByDenials(x.Exchange(tenant, name)) && x.HasDenial(tenant, name)
}

// RestrictedSNSTopics returns the names for which IsRestrictedSNSTopic is true, sorted. It takes no lock.
func (x *Metadata) RestrictedSNSTopics() (names []string) {
	for _, t := range x.SNSTopics(DefaultTenant) {
		if x.IsRestrictedSNSTopic(DefaultTenant, t.Name) {
			names = append(names, t.Name)
		}
	}
	return names
}

// restrictedSubscribers caches the queues and topics that restricted SNS topics reach, for one AccessVersion.
type restrictedSubscribers struct {
	version uint64
	ids     map[record.TopicID]bool
}

// SubscribesToRestricted reports whether bindings or alternate exchanges lead from a restricted SNS topic to a queue
// or topic. It takes no lock.
func (x *Metadata) SubscribesToRestricted(id record.TopicID) bool {
	version := x.AccessVersion()
	if cached := x.restrictedSubscribers.Load(); cached != nil && cached.version == version {
		return cached.ids[id]
	}
	routes, ids, seen := x.node.Routes.Snapshot(), map[record.TopicID]bool{}, map[route.ID]bool{}
	var visit func(*Exchange)
	visit = func(from *Exchange) {
		if from == nil || seen[from.ID] {
			return
		}
		seen[from.ID] = true
		visit(routes.Exchange("", from.Alternate))
		bindings := routes.BindingsFrom(from.ID)
		for b := range bindings.All() {
			ids[b.Dest.Topic] = true
			visit(routes.ExchangeByID(b.Dest.Exchange))
		}
	}
	for _, name := range x.RestrictedSNSTopics() {
		visit(routes.Exchange("", name))
	}
	x.restrictedSubscribers.Store(&restrictedSubscribers{version, ids})
	return ids[id]
}

// CheckProtected returns an error that wraps ErrInvalidArgument if a denial matches the topic's name, but has not applied
// to it because it has no SNS attributes. The denied user may then have bound to it. It takes no lock.
func (x *Metadata) CheckProtected(t *SNSTopic) error {
	if t.Arguments.SNSAttribute(route.Region) != "" || !x.HasDenial(t.Tenant, t.Name) || t.Arguments.SNSAttributes() != nil {
		return nil
	}
	return invalidSNS("'%s' is a plain AMQP exchange, so the denial on that name does not protect it. Delete it, or have an "+
		"administrator run `polylog sns alter %[1]s --tag reviewed=yes` and review its bindings, its alternate exchange and the routes to it", t.Name)
}

// Trust reports whether an administrator has asked for a referrer's route, so that it may exist before a topic with a
// denied name. It runs on the metadata group's loop, and must not block. A nil Trust trusts no referrer.
type Trust func(Referrer) bool

// QueueRoutes returns the SNS topics that queues of the default tenant have declared as their dead-letter
// exchanges, or whose federation links they belong to, by queue. It takes no lock.
func (x *Metadata) QueueRoutes() map[string]string {
	topics := map[string]string{}
	for t := range x.TopicsOf(DefaultTenant) {
		if t.Definition == nil {
			continue
		}
		if linked := LinkedExchange(t.Name); x.SNSTopic(DefaultTenant, linked) != nil {
			topics[t.Name] = linked
		} else if s, err := declaredSettings(t.Definition); err == nil && x.SNSTopic(DefaultTenant, s.DeadLetterExchange) != nil {
			topics[t.Name] = s.DeadLetterExchange
		}
	}
	return topics
}

// UserClient is a client that acts for a user. The caller checks the user's permissions. In addition, a change of an
// exchange, binding, policy or queue fails with access.ErrDenied if it would use a denied SNS topic when it commits.
type UserClient interface {
	shard.Client
	// Principal is called from any goroutine. No denial applies to a principal without a name.
	Principal() access.Principal
}

// ClientFor returns a UserClient. client must not be nil.
func ClientFor(who access.Principal, client shard.Client) UserClient { return userClient{client, who} }

type userClient struct {
	shard.Client
	who access.Principal
}

func (c userClient) Principal() access.Principal { return c.who }

// AnyUser marks a client that acts for a user who is not known, so the denials of all users apply to it.
type AnyUser struct{ shard.Client }

func principalOf(client shard.Client) (who access.Principal) {
	if c, ok := client.(UserClient); ok {
		who = c.Principal()
	}
	return who
}

// needsGuard reports whether checkDenials could refuse a command, now or after other definitions. Only the group's
// loop calls it.
func (x *Metadata) needsGuard(client shard.Client, cmd Command) bool {
	if name, ok := declaredSNSTopic(cmd); ok && x.HasDenial(DefaultTenant, name) {
		return true
	}
	who := principalOf(client)
	if _, anyUser := client.(AnyUser); who.Name == "" && !anyUser {
		return false
	}
	if p, ok := cmd.(*route.PutPolicy); ok { // the pattern may match a topic that does not exist yet
		return len(x.users.Load().Denials(who, p.Tenant, access.Topic)) > 0
	}
	return slices.ContainsFunc(x.machine.exchangesUsedBy(cmd), func(u exchangeUse) bool { return IsSNSName(u.exchange) && x.denialOf(client, u) != nil })
}

// denialOf returns the error with which a use would be refused if the exchange were an SNS topic, or nil.
func (x *Metadata) denialOf(client shard.Client, u exchangeUse) error {
	if _, anyUser := client.(AnyUser); anyUser && x.HasDenial(DefaultTenant, u.exchange) {
		return fmt.Errorf("%w: the SNS topic '%s' has a denial, so log in as a user other than guest", access.ErrDenied, u.exchange)
	}
	who := principalOf(client)
	r := access.Resource{Type: access.Exchange, Name: u.exchange, Naming: access.SNSName}
	for _, a := range u.actions {
		if x.Denies(who, a, r) {
			return access.Refusal(who, a, r)
		}
	}
	return nil
}

// checkDenials refuses a definition that uses an SNS topic against a denial. It also refuses a new topic with a denied
// name if a setting already routes messages to or from that name.
func (x *Metadata) checkDenials(d *definition, on *dependencies) error {
	for _, u := range on.topics {
		if err := x.denialOf(d.client, u); err != nil {
			return err
		}
	}
	name, _ := declaredSNSTopic(d.cmd)
	i := slices.IndexFunc(on.referrers, func(r Referrer) bool { return d.trusts == nil || !d.trusts(r) || x.machine.hasDeniedAuthor(r, name) })
	if i < 0 || !x.HasDenial(DefaultTenant, name) {
		return nil
	}
	if r := on.referrers[i]; r.Kind != ByPolicy && LinkedExchange(r.Name) == name {
		return invalidSNS("a federation link would use '%s' for the messages of '%s', which has a denial: delete '%[1]s' first", r.Name, name)
	}
	return invalidSNS("the %s '%s' routes messages through '%s', which has a denial. "+
		"Remove that route first, or declare a durable fanout exchange and tag it with `polylog sns alter`",
		on.referrers[i].Kind, on.referrers[i].Name, name)
}
