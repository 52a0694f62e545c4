package rabbitapi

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
)

// As in RabbitMQ, a vhost's policymakers share its shovels and upstreams. This file makes the exceptions for a
// policymaker with a denial, who must not take over another user's login or interfere with a denied object (ADR 67).

// hiddenPassword stands for a password in a URI that the user may not read.
const hiddenPassword = "polylog-hidden" //nolint:gosec // a placeholder

// hasDenial reports whether the user is no administrator and has a denial on a topic or exchange, from any address.
func (q *request) hasDenial() bool {
	return !q.admin && q.broker.Metadata.UserHasDenial(q.user)
}

// authorOf returns the author to store with a parameter that the user sets. An author raises a single node's feature
// level, so a shovel gets one only where it matters.
func (q *request) authorOf(component string) string {
	if q.admin || component == shovel.Component && !q.hasDenial() {
		return ""
	}
	return q.user
}

// hidePasswords replaces the passwords that the user may not read, and returns the list.
func (q *request) hidePasswords(all ...parameterInfo) []parameterInfo {
	if !q.hasDenial() {
		return all
	}
	for i := range all {
		if p := &all[i]; p.Author != q.user {
			p.Value = p.mapPasswords(func(string) string { return hiddenPassword })
		}
	}
	return all
}

// checkHidden refuses a value that was read with hidden passwords, since storing it would break the link.
func (p *parameterInfo) checkHidden() (err error) {
	p.mapPasswords(func(password string) string {
		if password == hiddenPassword {
			err = fmt.Errorf("'%s' stands for a password that you may not read: put a login of your own into the URI", hiddenPassword)
		}
		return password
	})
	return err
}

// mapPasswords returns a copy of a shovel's or an upstream's value with each password replaced by f's result. Other
// values are returned as they are.
func (p *parameterInfo) mapPasswords(f func(string) string) json.RawMessage {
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
	return json.RawMessage(text(fields))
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

// authorizeExisting returns why the user may not replace, delete or restart the parameter of that name, if there is one.
func (q *request) authorizeExisting(component, vhost, name string) error {
	if !q.hasDenial() {
		return nil
	}
	p := findParameter(q.broker, component, vhost, name)
	if p == nil || p.Author == q.user {
		return nil
	}
	who := metadata.AuthorPrincipal(q.user) // a forwarded request has no address
	for _, r := range p.objects() {
		if slices.ContainsFunc(metadata.PolicyActions(), func(a access.Action) bool { return q.broker.Metadata.Denies(who, a, r) }) {
			return fmt.Errorf("%s '%s' uses '%s', on which user '%s' has a denial: ask an administrator", component, name, r.Name, q.user)
		}
	}
	return nil
}

// objects returns the queues and exchanges that a shovel, upstream or set names, as if all its URIs led to this server.
func (p *parameterInfo) objects() (all []access.Resource) {
	add := func(uris []*client.URI, queue, exchange string) {
		for _, u := range uris {
			all = append(all, access.Resource{Tenant: u.Vhost, Type: access.Topic, Name: queue}, metadata.PossibleSNSTopic(u.Vhost, exchange))
		}
	}
	addUpstream := func(fields link.Fields) {
		var uris []*client.URI
		if link.URIs(&uris, fields["uri"], p.Vhost) != nil { // a set has none, and its upstreams can lead anywhere
			uris = []*client.URI{{Vhost: metadata.DefaultTenant}}
		}
		queue, _ := fields["queue"].(string)
		exchange, _ := fields["exchange"].(string)
		add(uris, queue, exchange)
	}
	for _, fields := range p.upstreamSettings() {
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

// upstreamSettings returns the fields of an upstream, or of each member of a set. Other parameters have none.
func (p *parameterInfo) upstreamSettings() (all []link.Fields) {
	if p.Component == federation.UpstreamSet {
		all, _ = federation.Members(p.Name, p.Value) // the value has been validated
	} else if fields, err := link.ReadFields(p.Value); err == nil && p.Component == federation.Upstream {
		all = append(all, fields)
	}
	return all
}
