package policymaker

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/url"
	"slices"

	"github.com/polylog-mq/polylog/internal/bridge/federation"
	"github.com/polylog-mq/polylog/internal/bridge/link"
	"github.com/polylog-mq/polylog/internal/bridge/shovel"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/client"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// As in RabbitMQ, a vhost's policymakers share its shovels and upstreams. This file makes the exceptions for a
// policymaker with a denial, who must not take over another user's login or interfere with a denied object (ADR 67).

// hiddenPassword stands for a password in a URI that the user may not read.
const hiddenPassword = "polylog-hidden" //nolint:gosec // a placeholder

// hasDenial reports whether the user is no administrator and has a denial on a topic or exchange, from any address.
func (u *User) hasDenial() bool {
	return !u.Administrator && u.Broker.Metadata.UserHasDenial(u.Who.Name)
}

// AuthorOf returns the author to store with a parameter that the user sets. A shovel's author decides only who may
// read and change it, so it is stored only for a user with a denial.
func (u *User) AuthorOf(component string) string {
	if u.Administrator || component == shovel.Component && !u.hasDenial() {
		return ""
	}
	return u.Who.Name
}

// VisibleValue returns a parameter's value without the passwords that the user may not read.
func (u *User) VisibleValue(p *metadata.Parameter) []byte {
	if !u.hasDenial() || p.Author == u.Who.Name {
		return p.Value
	}
	return mapPasswords(p, func(string) string { return hiddenPassword })
}

// CheckHidden refuses a value that was read with hidden passwords, since storing it would break the link.
func CheckHidden(p *metadata.Parameter) (err error) {
	mapPasswords(p, func(password string) string {
		if password == hiddenPassword {
			err = fmt.Errorf("'%s' stands for a password that you may not read: put a login of your own into the URI", hiddenPassword)
		}
		return password
	})
	return err
}

// mapPasswords returns a copy of a shovel's or an upstream's value with each password replaced by f's result. Other
// values are returned as they are.
func mapPasswords(p *metadata.Parameter, f func(string) string) []byte {
	fields, err := link.ReadFields(p.Value)
	if err != nil || p.Component != shovel.Component && p.Component != federation.Upstream {
		return p.Value
	}
	for _, name := range [...]string{"uri", "src-uri", "dest-uri"} {
		switch v := fields[name].(type) {
		case string:
			fields[name] = mapURIPasswords(v, f)
		case []any:
			for i := range v {
				v[i] = mapURIPasswords(fmt.Sprint(v[i]), f)
			}
		}
	}
	value, _ := json.Marshal(fields) // they were decoded from JSON
	return value
}

// mapURIPasswords replaces the passwords of a URI's login and of its TLS key.
func mapURIPasswords(uri string, f func(string) string) string {
	u, err := url.Parse(uri)
	if err != nil {
		return f(uri) // any part may be a password
	}
	if password, _ := u.User.Password(); password != "" {
		u.User = url.UserPassword(u.User.Username(), f(password))
		uri = u.String()
	}
	if query := u.Query(); query.Has("password") {
		query.Set("password", f(query.Get("password")))
		u.RawQuery = query.Encode()
		uri = u.String()
	}
	return uri
}

// AuthorizeExisting checks that the user may replace, delete or restart a stored parameter.
func (u *User) AuthorizeExisting(p *metadata.Parameter) error {
	if !u.hasDenial() || p.Author == u.Who.Name {
		return nil
	}
	who := metadata.AuthorPrincipal(u.Who.Name) // a forwarded request has no address
	for _, r := range u.objects(p) {
		if slices.ContainsFunc(metadata.PolicyActions(), func(a access.Action) bool { return u.Broker.Metadata.Denies(who, a, r) }) {
			return fmt.Errorf("%s '%s' uses '%s', on which user '%s' has a denial: ask an administrator", p.Component, p.Name, r.Name, u.Who.Name)
		}
	}
	return nil
}

// objects returns the queues and exchanges that a shovel, upstream or set names, as if all its URIs led to this server.
func (u *User) objects(p *metadata.Parameter) (all []access.Resource) {
	add := func(uris []*client.URI, queue, exchange string) {
		for _, uri := range uris {
			all = append(all, access.Resource{Tenant: uri.Vhost, Type: access.Topic, Name: queue},
				u.Broker.Metadata.Frozen().PossibleSNSTopic(uri.Vhost, exchange))
		}
	}
	addUpstream := func(fields link.Fields) {
		var uris []*client.URI
		if link.URIs(&uris, fields["uri"], route.TenantName(p.Tenant)) != nil { // a set has none, and its upstreams can lead anywhere
			uris = []*client.URI{{Vhost: metadata.DefaultTenant}}
		}
		queue, _ := fields["queue"].(string)
		exchange, _ := fields["exchange"].(string)
		add(uris, queue, exchange)
	}
	for _, fields := range upstreamSettings(p) {
		addUpstream(fields)
	}
	if c, err := shovel.Parse(p.Name, p.Value); p.Component == shovel.Component && err == nil {
		to, none := &c.Destination, new(string)
		if to.Exchange != nil && *to.Exchange == "" {
			to.Queue = to.Key
		}
		add(c.Source.URIs, c.Source.Queue, c.Source.Exchange)
		add(to.URIs, *cmp.Or(to.Queue, none), *cmp.Or(to.Exchange, none))
	}
	return slices.DeleteFunc(all, func(r access.Resource) bool { return r.Name == "" })
}
