package federation

import (
	"fmt"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/link"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/client"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// A link combines a policy, an upstream and possibly a set, which different users can define in any order. This file
// checks the combination against each of them, whenever definitions or rights change (ADR 67).

// authors names the users who have defined the parts of a link; "" for a part without an author.
type authors struct{ policy, set, upstream string }

// use is an action that a link performs on a queue or exchange.
type use struct {
	action access.Action
	access.Resource
}

// refusal returns why a link with the given upstream URIs must not run, or "".
func (all authors) refusal(m *metadata.Metadata, k *key, uris []*client.URI) string {
	if x := m.Exchange(k.vhost, k.name); k.queue == nil && x != nil && x.FIFO {
		return "a FIFO topic takes messages only through SNS: leave it out of the policy"
	}
	for _, uri := range uris {
		if m.IsRestrictedLink(uri.Vhost, lineBreaks.Replace(k.remote)) { // any user may have declared the local object
			return "the remote name belongs to another link, of an SNS topic with a denial"
		}
	}
	for _, part := range [...]struct{ kind, user string }{{"policy", all.policy}, {"upstream set", all.set}, {"upstream", all.upstream}} {
		u := m.User(part.user)
		if part.user == "" || u != nil && u.HasTag(access.AdministratorTag) {
			continue
		}
		a := author{m, metadata.AuthorPrincipal(part.user), u == nil || !u.HasTag(access.PolicymakerTag)}
		if err := a.authorize(k, uris, part.user == all.upstream); err != nil {
			why := ": " + err.Error()
			if a.former {
				why = ", and was deleted or is no longer a policymaker"
			}
			return fmt.Sprintf("user '%s' has defined the link's %s%s. That user may have access to '%s': review its bindings and permissions "+
				"before you accept the link by defining the %[2]s again as an administrator", part.user, part.kind, why, k.name)
		}
	}
	return ""
}

// author is a user who has defined a part of a link. Its rules for any address count.
type author struct {
	meta *metadata.Metadata
	who  access.Principal
	// former is set if the user was deleted or has lost its tag.
	former bool
}

// authorize checks both ends of a link. The upstream server itself checks a login that the author has supplied.
func (a *author) authorize(k *key, uris []*client.URI, ownUpstream bool) error {
	if local := k.resource(k.vhost, k.name); a.denied(use{access.Produce, local}) {
		return access.Refusal(a.who, access.Produce, local)
	}
	for _, uri := range uris {
		asServer := link.WithoutLogin(uri, a.meta.AccessSnapshot())
		if ownUpstream && !asServer {
			continue
		}
		for _, u := range k.remoteUses(a.meta, uri.Vhost) {
			if !asServer && u.Type == access.Exchange {
				u.Resource = metadata.PossibleSNSTopic(u.Tenant, u.Name) // it may be a topic at another server
			}
			if topic := metadata.LinkedExchange(u.Name); topic != "" && a.denied(use{u.action, metadata.PossibleSNSTopic(u.Tenant, topic)}) {
				return access.Refusal(a.who, u.action, u.Resource)
			}
			if a.denied(u) || asServer && a.lacksPermission(u) {
				return access.Refusal(a.who, u.action, u.Resource)
			}
		}
	}
	return nil
}

// denied reports whether a denial forbids a use. A former author's rules may be gone, so those of all users count.
func (a *author) denied(u use) bool {
	switch {
	case !a.former:
		return a.meta.Denies(a.who, u.action, u.Resource)
	case u.Type == access.Exchange && u.Naming != access.SNSName:
		return a.meta.IsRestrictedSNSTopic(u.Tenant, u.Name)
	}
	return a.meta.HasDenial(u.Tenant, u.Name)
}

// lacksPermission reports whether the author could not perform a use as a client of this server.
func (a *author) lacksPermission(u use) bool {
	return a.former || a.meta.AuthorizeUser(a.who, u.action, u.Resource) != nil ||
		u.Type == access.Exchange && a.meta.AccessSnapshot().LimitsKeys(a.who.Name, u.Tenant, u.Name)
}

// resource returns an object of the link's kind.
func (k *key) resource(vhost, name string) access.Resource {
	if k.queue != nil {
		return access.Resource{Tenant: shard.TenantKey(vhost), Type: access.Topic, Name: name}
	}
	return access.Resource{Tenant: shard.TenantKey(vhost), Type: access.Exchange, Name: name}
}

// lineBreaks removes what AMQP removes from names.
var lineBreaks = strings.NewReplacer("\r", "", "\n", "")

// remoteUses returns what a link does in a vhost of its upstream. It declares a missing queue or exchange there with
// the arguments of the local one, which can route to a further exchange.
func (k *key) remoteUses(m *metadata.Metadata, vhost string) []use {
	remote := k.resource(vhost, lineBreaks.Replace(k.remote))
	uses := []use{{access.Consume, remote}}
	if k.queue != nil && m.TopicOf(vhost, remote.Name) == nil || k.queue == nil && m.Exchange(vhost, remote.Name) == nil {
		uses = append(uses, use{access.Create, remote})
	}
	var arguments route.Table
	if k.queue != nil {
		arguments = k.queue.Definition().Arguments
	} else if x := m.Exchange(k.vhost, k.name); x != nil {
		arguments = x.Arguments
	}
	for _, name := range [...]string{"x-dead-letter-exchange", "alternate-exchange"} {
		if _, ok := arguments.Lookup(name); ok {
			uses = append(uses, use{access.Produce, access.Resource{Tenant: remote.Tenant, Type: access.Exchange, Name: arguments.Text(name)}})
		}
	}
	return uses
}
