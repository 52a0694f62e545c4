package rabbitapi

import (
	"context"
	"net/http"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/accesscontrol"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/definitions"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/route"
)

func (a *api) users(q *request) {
	list := []definitions.User{}
	for _, u := range q.broker.Metadata.Users() {
		list = append(list, definitions.DescribeUser(q.broker, u))
	}
	rows(q, list)
}

func (a *api) usersWithoutPermissions(q *request) {
	list := []definitions.User{}
	for _, u := range q.broker.Metadata.Users() {
		if len(u.Permissions) == 0 {
			list = append(list, definitions.DescribeUser(q.broker, u))
		}
	}
	rows(q, list)
}

// deleteUsers deletes several users, and stops at the first unknown one, as RabbitMQ does.
func (a *api) deleteUsers(q *request) {
	var body struct{ Users []string }
	if !q.read(&body) || q.lacks(map[string]bool{"users": body.Users != nil}) {
		return
	}
	for _, name := range body.Users {
		if q.broker.Metadata.User(name) == nil {
			fail(q.w, http.StatusBadRequest, "bad_request", "no_such_user: "+name)
			return
		}
		if err := accesscontrol.For(q.ops).DeleteUser(q.r.Context(), name); err != nil {
			q.refused(err)
			return
		}
	}
	q.done(false)
}

// theUser returns the user that the path names, or writes an error response and returns nil.
func (q *request) theUser() *access.User {
	u := q.broker.Metadata.User(q.r.PathValue("user"))
	if u == nil {
		q.notFound()
	}
	return u
}

func (a *api) user(q *request) {
	if u := q.theUser(); u != nil {
		q.answer(definitions.DescribeUser(q.broker, u))
	}
}

func (a *api) putUser(q *request) {
	var body definitions.User
	if !q.read(&body) {
		return
	}
	if body.Tags == nil {
		fail(q.w, http.StatusBadRequest, "bad_request", "tags_not_present")
		return
	}
	spec, err := body.Spec(q.r.PathValue("user"))
	if err == nil && body.Password == nil && body.Hash == "" {
		spec.KeepPassword = q.broker.Metadata.User(spec.Name) != nil
	}
	if err != nil {
		fail(q.w, http.StatusBadRequest, "bad_request", err.Error())
		return
	}
	q.define(func(ctx context.Context, d *ops.Definer) (bool, error) { return d.PutUser(ctx, spec) })
}

func (a *api) deleteUser(q *request) {
	if q.theUser() == nil {
		return
	}
	if err := accesscontrol.For(q.ops).DeleteUser(q.r.Context(), q.r.PathValue("user")); err != nil {
		q.refused(err)
		return
	}
	q.done(false)
}

// permissionsAndRules returns the permissions, each with the user's additional rules. A user
// who has only rules gets an empty permission.
func permissionsAndRules(b *broker.Broker) []definitions.Permission {
	list := definitions.Permissions(b)
	for _, u := range b.Metadata.Users() {
		rules := b.Metadata.RulesOf(u.Name)
		if len(rules) == 0 {
			continue
		}
		i := slices.IndexFunc(list, func(p definitions.Permission) bool { return p.User == u.Name && p.Vhost == metadata.DefaultTenant })
		if i < 0 {
			i = 0
			list = slices.Insert(list, i, definitions.Permission{User: u.Name, Vhost: metadata.DefaultTenant})
		}
		for _, r := range rules {
			list[i].Rules = append(list[i].Rules, r.String())
		}
	}
	return list
}

// showPermissions responds with the permissions that satisfy the predicate.
func (q *request) showPermissions(fits func(definitions.Permission) bool) {
	list := []definitions.Permission{}
	for _, p := range permissionsAndRules(q.broker) {
		if fits(p) {
			list = append(list, p)
		}
	}
	rows(q, list)
}

func (a *api) permissions(q *request) {
	q.showPermissions(func(definitions.Permission) bool { return true })
}

func (a *api) userPermissions(q *request) {
	if u := q.theUser(); u != nil {
		q.showPermissions(func(p definitions.Permission) bool { return p.User == u.Name })
	}
}

func (a *api) vhostPermissions(q *request) {
	if vhosts, ok := q.tenants(); ok {
		q.showPermissions(func(p definitions.Permission) bool { return p.Vhost == vhosts[0] })
	}
}

func (a *api) permission(q *request) {
	for _, p := range permissionsAndRules(q.broker) {
		if p.User == q.r.PathValue("user") && p.Vhost == q.r.PathValue("vhost") {
			q.answer(p)
			return
		}
	}
	q.notFound()
}

// both returns the user and vhost that the path names. If either is unknown, it writes an error
// response and ok is false.
func (q *request) both() (user, vhost string, ok bool) {
	u, vhost := q.broker.Metadata.User(q.r.PathValue("user")), q.r.PathValue("vhost")
	if u == nil || !q.broker.Metadata.Tenant(vhost) {
		fail(q.w, http.StatusBadRequest, "bad_request", "vhost_or_user_not_found")
		return "", "", false
	}
	return u.Name, vhost, true
}

// changed writes the response to a change that has ended with err.
func (q *request) changed(created bool, err error) {
	if err != nil {
		q.refused(err)
		return
	}
	q.done(created)
}

func (a *api) putPermission(q *request) {
	var body struct{ Configure, Write, Read *string }
	user, vhost, ok := q.both()
	if !ok || !q.read(&body) {
		return
	}
	if q.lacks(map[string]bool{"configure": body.Configure != nil, "write": body.Write != nil, "read": body.Read != nil}) {
		return
	}
	created := !slices.ContainsFunc(q.broker.Metadata.User(user).Permissions, func(p access.Permission) bool {
		return route.TenantName(p.Tenant) == vhost
	})
	p := apitypes.Permission{Tenant: vhost, Configure: *body.Configure, Write: *body.Write, Read: *body.Read}
	q.changed(created, accesscontrol.For(q.ops).SetPermission(q.r.Context(), user, p))
}

func (a *api) deletePermission(q *request) {
	user, vhost := q.r.PathValue("user"), q.r.PathValue("vhost")
	if !slices.ContainsFunc(definitions.Permissions(q.broker), func(p definitions.Permission) bool {
		return p.User == user && p.Vhost == vhost
	}) {
		q.notFound()
		return
	}
	q.changed(false, accesscontrol.For(q.ops).ClearPermission(q.r.Context(), user, vhost))
}

// topicPermissionsHere returns the topic permissions that match the user, vhost and exchange in
// the path.
func (q *request) topicPermissionsHere() []definitions.TopicPermission {
	user, vhost, exchange := q.r.PathValue("user"), q.r.PathValue("vhost"), q.r.PathValue("exchange")
	found := []definitions.TopicPermission{}
	for _, p := range definitions.TopicPermissions(q.broker) {
		if (user == "" || p.User == user) && (vhost == "" || p.Vhost == vhost) && (exchange == "" || p.Exchange == exchange) {
			found = append(found, p)
		}
	}
	return found
}

func (a *api) topicPermissions(q *request) {
	if _, ok := q.tenants(); !ok {
		return
	}
	found := q.topicPermissionsHere()
	if len(found) == 0 && q.r.PathValue("user") != "" && q.r.PathValue("vhost") != "" {
		q.notFound()
		return
	}
	rows(q, found)
}

func (a *api) userTopicPermissions(q *request) {
	if q.theUser() != nil {
		rows(q, q.topicPermissionsHere())
	}
}

func (a *api) putTopicPermission(q *request) {
	var body struct{ Exchange, Write, Read *string }
	user, vhost, ok := q.both()
	if !ok || !q.read(&body) {
		return
	}
	if q.lacks(map[string]bool{"exchange": body.Exchange != nil, "write": body.Write != nil, "read": body.Read != nil}) {
		return
	}
	q.define(func(ctx context.Context, d *ops.Definer) (bool, error) {
		return true, d.SetTopicPermission(ctx, user, vhost, *body.Exchange, *body.Write, *body.Read)
	})
}

func (a *api) deleteTopicPermission(q *request) {
	if len(q.topicPermissionsHere()) == 0 {
		q.notFound()
		return
	}
	q.define(func(ctx context.Context, d *ops.Definer) (bool, error) {
		return false, d.ClearTopicPermission(ctx, q.r.PathValue("user"), q.r.PathValue("vhost"), q.r.PathValue("exchange"))
	})
}
