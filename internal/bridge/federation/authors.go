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

// refusal returns why a link with the given upstream URIs must not run, or "".
func (all authors) refusal(m *metadata.Metadata, k *key, uris []*client.URI) string {
	if x := m.Exchange(k.vhost, k.name); k.queue == nil && x != nil && x.FIFO {
		return "a FIFO topic takes messages only through SNS: leave it out of the policy"
	}
	for _, uri := range uris {
		if m.Frozen().RestrictsLink(uri.Vhost, lineBreaks.Replace(k.remote)) { // any user may have declared the local object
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
	if local := k.resource(k.vhost, k.name); a.denied(access.Produce, local) {
		return access.Refusal(a.who, access.Produce, local)
	}
	for _, uri := range uris {
		asServer := link.WithoutLogin(uri, a.meta.AccessSnapshot())
		if ownUpstream && !asServer {
			continue
		}
		err := access.Require(k.remoteNeeds(a.meta, uri.Vhost), func(r access.Right) error { return a.authorizeRemote(r, asServer) })
		if err != nil {
			return err
		}
	}
	return nil
}

// authorizeRemote checks one right at the upstream. Permissions count only where the link acts as this server.
func (a *author) authorizeRemote(right access.Right, asServer bool) error {
	action, r, frozen := right.Action, right.Resource, a.meta.Frozen()
	if !asServer && r.Type == access.Exchange && r.Name != "" {
		r = frozen.PossibleSNSTopic(r.Tenant, r.Name) // it may be a topic at another server
	}
	topic := route.LinkedExchange(r.Name)
	if topic != "" && a.denied(action, frozen.PossibleSNSTopic(r.Tenant, topic)) ||
		a.denied(action, r) || asServer && a.lacksPermission(action, r) {
		return access.Refusal(a.who, action, r)
	}
	return nil
}

// denied reports whether a denial forbids an action. A former author's rules may be gone, so those of all users count.
func (a *author) denied(action access.Action, r access.Resource) bool {
	if a.former {
		return a.meta.Frozen().DeniesSomeUser(r)
	}
	return a.meta.Denies(a.who, action, r)
}

// lacksPermission reports whether the author could not perform an action as a client of this server.
func (a *author) lacksPermission(action access.Action, r access.Resource) bool {
	return a.former || a.meta.AuthorizeUser(a.who, action, r) != nil ||
		r.Type == access.Exchange && a.meta.AccessSnapshot().LimitsKeys(a.who.Name, r.Tenant, r.Name)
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

// remoteNeeds returns what a link does in a vhost of its upstream. It declares a missing queue or exchange there with
// the arguments of the local one, which can route to a further exchange.
func (k *key) remoteNeeds(m *metadata.Metadata, vhost string) []access.Right {
	remote := k.resource(vhost, lineBreaks.Replace(k.remote))
	needs := []access.Right{{Action: access.Consume, Resource: remote}}
	if k.queue != nil && m.TopicOf(vhost, remote.Name) == nil || k.queue == nil && m.Exchange(vhost, remote.Name) == nil {
		needs = append(needs, access.Right{Action: access.Create, Resource: remote})
	}
	var arguments route.Table
	if k.queue != nil {
		arguments = k.queue.Definition().Arguments
	} else if x := m.Exchange(k.vhost, k.name); x != nil {
		arguments = x.Arguments
	}
	return append(needs, metadata.ArgumentNeeds(remote, arguments)...)
}
