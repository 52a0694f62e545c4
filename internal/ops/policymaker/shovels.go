package policymaker

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/link"
	"github.com/polylog-mq/polylog/internal/bridge/shovel"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/client"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// withoutLogin returns the local vhosts that the URIs can access without the user's own credentials.
func (u *User) withoutLogin(uris []*client.URI) (vhosts []string) {
	for _, uri := range uris {
		if link.WithoutLogin(uri, u.Broker.Metadata.AccessSnapshot()) {
			vhosts = append(vhosts, uri.Vhost)
		}
	}
	return vhosts
}

func (u *User) authorizeShovel(p *metadata.Parameter) error {
	c, err := shovel.Parse(p.Name, p.Value)
	if err != nil {
		return err
	}
	from, to := &c.Source, &c.Destination
	for _, vhost := range u.withoutLogin(from.URIs) {
		err = cmp.Or(err, checkLineBreaks(&from.Queue, &from.Exchange), access.Require(from.Needs(vhost, u.queuesOf(vhost)), u.authorizeUse),
			u.authorizeKey(access.Consume, vhost, from.Exchange, &from.Key))
	}
	for _, vhost := range u.withoutLogin(to.URIs) {
		err = cmp.Or(err, checkLineBreaks(to.Queue, to.Exchange), access.Require(to.Needs(vhost, u.queuesOf(vhost)), u.authorizeUse),
			u.authorizeDestination(vhost, to), u.authorizeUserID(&to.Properties))
	}
	if err != nil {
		return fmt.Errorf("%w (a URI needs your own rights on this server, unless it has the password of a user other than guest)", err)
	}
	return nil
}

func (u *User) queuesOf(vhost string) (exists func(string) bool) {
	return func(name string) bool { return u.Broker.Metadata.TopicOf(vhost, name) != nil }
}

// checkLineBreaks refuses names from which AMQP would remove line breaks, since that would reach another object than
// the authorized one. A name may be nil.
func checkLineBreaks(names ...*string) error {
	for _, name := range names {
		if name != nil && strings.ContainsAny(*name, "\r\n") {
			return fmt.Errorf("the name %q has a line break: remove it", *name)
		}
	}
	return nil
}

// authorizeUse checks one of a shovel's needs. The user may reach a queue directly, or through the default exchange.
func (u *User) authorizeUse(right access.Right) error {
	a, r := right.Action, right.Resource
	err := u.Broker.Authorize(u.Who, a, r)
	if err != nil && a == access.Produce && r.Type == access.Topic {
		err = u.Broker.Authorize(u.Who, a, access.PublishTo(r.Tenant, "", &r.Name).Resource)
	}
	return cmp.Or(err, u.Broker.Metadata.Frozen().LastingRefusal(u.Who, right))
}

// authorizeDestination checks what Destination.Needs cannot list: the routing keys, and a shovel that writes anywhere.
func (u *User) authorizeDestination(vhost string, to *shovel.Destination) error {
	stopsWrites := func(r access.Rule) bool { return r.Forbids(access.Produce) }
	switch {
	case to.Queue != nil:
	case to.Exchange != nil:
		return u.authorizeKey(access.Produce, vhost, *to.Exchange, to.Key)
	case !u.Broker.Metadata.AccessSnapshot().PermitsAll(u.Who.Name, access.Produce, shard.TenantKey(vhost)),
		slices.ContainsFunc(u.denials(vhost), stopsWrites):
		return fmt.Errorf("user '%s' may not write to every exchange in vhost '%s': give the shovel a dest-queue or dest-exchange", u.Who.Name, vhost)
	}
	return nil
}

// authorizeKey checks the topic permission for publishing or binding with a routing key; nil stands for any key.
func (u *User) authorizeKey(a access.Action, vhost, exchange string, key *string) error {
	switch {
	case exchange == "":
	case key != nil:
		return u.Broker.Metadata.AuthorizeKey(u.Who, a, access.Resource{Tenant: vhost, Type: access.Exchange, Name: exchange}, *key)
	case u.Broker.Metadata.AccessSnapshot().LimitsKeys(u.Who.Name, shard.TenantKey(vhost), exchange):
		return fmt.Errorf("user '%s' may use only some routing keys at exchange '%s': give the shovel a dest-exchange-key", u.Who.Name, exchange)
	}
	return nil
}

// impersonates reports whether the user may publish with another user's user-id.
func (u *User) impersonates() bool {
	stored := u.Broker.Metadata.User(u.Who.Name)
	return stored != nil && stored.HasTag(rabbit.ImpersonatorTag)
}

// authorizeUserID authorizes the properties that a shovel sets on its messages.
func (u *User) authorizeUserID(p *field.Properties) error {
	if p.Flags&field.HasUserID == 0 || string(p.UserID) == u.Who.Name || u.impersonates() {
		return nil
	}
	return fmt.Errorf("user '%s' may not publish with the user_id '%s': that needs the tag %s", u.Who.Name, p.UserID, rabbit.ImpersonatorTag)
}
