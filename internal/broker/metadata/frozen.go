package metadata

import (
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/metadata/frozen"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// This file applies the protections of package frozen to the state of the metadata group.

// Frozen returns the indirect protections of denials on topics.
func (x *Metadata) Frozen() *frozen.Protections { return x.frozen }

func (x *Metadata) newFrozen() *frozen.Protections {
	return frozen.New(frozen.Options{
		Node: x.node, Users: x.AccessSnapshot, IsSNSName: IsSNSName, IsSNSTopic: IsSNSTopic,
	})
}

// protectionError refuses a definition that would weaken a protection. It wraps ErrInvalidArgument.
type protectionError string

func (e protectionError) Error() string { return string(e) }
func (protectionError) Unwrap() error   { return route.ErrInvalidArgument }

func endangers(format string, args ...any) error {
	return protectionError(fmt.Sprintf(format, args...))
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
		if linked := route.LinkedExchange(t.Name); IsSNSTopic(x.Exchange(DefaultTenant, linked)) {
			topics[t.Name] = linked
		} else if s, err := shard.DeclaredSettings(t.Definition); err == nil && IsSNSTopic(x.Exchange(DefaultTenant, s.DeadLetterExchange)) {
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

// proposerOf returns the user for whom a client proposes a command.
func proposerOf(client shard.Client, cmd Command) frozen.Proposer {
	c, ok := client.(UserClient)
	if !ok {
		return frozen.Proposer{}
	}
	switch cmd := cmd.(type) {
	case *route.Bind:
		if cmd.ToExchange {
			return frozen.BindingProposer(c.Principal(), cmd.Destination)
		}
	case *route.Subscribe:
		if cmd.ToExchange {
			return frozen.BindingProposer(c.Principal(), cmd.Destination)
		}
	}
	return frozen.Proposer{Who: c.Principal()}
}

// needsGuard reports whether checkDenials could refuse a command, now or after other definitions. Only the group's
// loop calls it.
func (x *Metadata) needsGuard(client shard.Client, cmd Command) bool {
	if name, ok := declaredSNSTopic(cmd); ok && x.frozen.WouldRestrict(DefaultTenant, name) {
		return true
	}
	by := proposerOf(client, cmd)
	if by.Who.Name == "" && !by.Unknown {
		return false
	}
	if p, ok := cmd.(*route.PutPolicy); ok { // the pattern may match a topic that does not exist yet
		return len(atomicptr.Load(&x.users).Denials(by.Who, p.Tenant, access.Topic)) > 0
	}
	return slices.ContainsFunc(x.machine.exchangesUsedBy(cmd), func(u exchangeUse) bool {
		return IsSNSName(u.exchange) && x.frozen.UseRefusal(by, u.exchange, u.actions) != nil
	})
}

// checkDenials refuses a definition that uses an SNS topic against a denial. It also refuses a new topic with a denied
// name if a setting already routes messages to or from that name.
func (x *Metadata) checkDenials(d *definition, on *dependencies) error {
	for _, u := range on.topics {
		if err := x.frozen.UseRefusal(proposerOf(d.client, d.cmd), u.exchange, u.actions); err != nil {
			return err
		}
	}
	name, _ := declaredSNSTopic(d.cmd)
	i := slices.IndexFunc(on.referrers, func(r Referrer) bool { return d.trusts == nil || !d.trusts(r) || x.machine.hasDeniedAuthor(r, name) })
	if i < 0 || !x.frozen.WouldRestrict(DefaultTenant, name) {
		return nil
	}
	if r := on.referrers[i]; r.Kind != ByPolicy && route.LinkedExchange(r.Name) == name {
		return endangers("a federation link would use '%s' for the messages of '%s', which has a denial: delete '%[1]s' first", r.Name, name)
	}
	return endangers("the %s '%s' routes messages through '%s', which has a denial. "+
		"Remove that route first, or declare a durable fanout exchange and tag it with `polylog sns alter`",
		on.referrers[i].Kind, on.referrers[i].Name, name)
}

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
	isLink := func(name string) bool { return route.LinkedExchange(name) == c.Name }
	if !m.meta.frozen.WouldRestrict(c.Tenant, c.Name) && (client == shard.NoClient || !slices.ContainsFunc(m.meta.BoundExchanges(x), isLink)) {
		return nil
	}
	for t := range m.meta.TopicsOf(c.Tenant) {
		if isLink(t.Name) {
			return endangers("the topic is federated: first remove the federation link, which would create it again; if the link is gone, delete its queue '%s' on this cluster", t.Name)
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
		return m.meta.frozen.UseRefusal(frozen.Proposer{Who: AuthorPrincipal(p.Author)}, topic, actions) != nil
	})
}

// queuePolicies returns the policy and the operator policy of a queue, nil for none. A restricted link's queue ignores a
// policy whose author is denied the topic, or was deleted. Only the group's loop calls it.
func (m *machine) queuePolicies(tenant, name string, q *route.Queue) (user, operator *Policy) {
	user, operator = m.routes.QueuePolicies(tenant, name, q)
	if user == nil || user.Author == "" || !m.meta.frozen.RestrictsLink(tenant, name) {
		return user, operator
	}
	return m.routes.QueuePolicyExcept(tenant, name, q, func(p *Policy) bool {
		return p.Author != "" && (m.meta.User(p.Author) == nil || m.meta.frozen.DeniesLink(AuthorPrincipal(p.Author), tenant, name))
	}), operator
}

// recheckLinkPolicies follows a change of denials, or of the exchanges that they cover, since queuePolicies depends on
// both. Only the group's loop calls it.
func (m *machine) recheckLinkPolicies() {
	if !slices.Contains(m.policyPass.next, linkQueues) && m.routes.HasAuthoredPolicy() {
		m.startPolicyPass(linkQueues)
	}
}

// linkQueues selects the queues of links for a policy pass.
var linkQueues = route.PrefixScope(route.LinkPrefix)
