package console

import (
	"cmp"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// userRow is a user.
type userRow struct {
	Name        string
	Tags        string
	Permissions []permissionRow
	Rules       []string // Kafka ACLs, which apply to the default vhost
}

// permissionRow is a user's permission in one vhost.
type permissionRow struct{ Vhost, Configure, Write, Read string }

type usersPage struct {
	table[*userRow]
	Guest bool // the default user has the default password
}

func users(q *request) (*view, error) {
	p := &usersPage{Guest: q.b.Metadata.Authenticate(access.GuestName, access.GuestName, true)}
	var all []*userRow
	for _, u := range q.b.Metadata.Users() {
		r := &userRow{Name: u.Name, Tags: strings.Join(u.Tags, ", ")}
		for i := range u.Permissions {
			x := &u.Permissions[i]
			r.Permissions = append(r.Permissions, permissionRow{cmp.Or(x.Tenant, metadata.DefaultTenant), x.Configure.String(), x.Write.String(), x.Read.String()})
		}
		for _, rule := range q.b.Metadata.RulesOf(u.Name) {
			r.Rules = append(r.Rules, rule.String())
		}
		all = append(all, r)
	}
	p.table = arrange(q, all, columns[*userRow]{
		"user": func(a, b *userRow) int { return compareNames(a.Name, b.Name) },
		"tags": func(a, b *userRow) int { return cmp.Or(cmp.Compare(b.Tags, a.Tags), compareNames(a.Name, b.Name)) },
	}, "user", func(r *userRow) string { return r.Name + " " + r.Tags })
	return &view{page: "users", Title: "Users", Data: p}, nil
}

// putUser creates a user, or changes an existing user's tags. An empty password keeps the
// existing user's password.
func putUser(q *request) (*view, error) {
	spec := &metadata.UserSpec{Name: strings.TrimSpace(q.PostFormValue("user")), Password: q.PostFormValue("password")}
	spec.KeepPassword = spec.Password == ""
	for tag := range strings.SplitSeq(q.PostFormValue("tags"), ",") {
		if tag = strings.TrimSpace(tag); tag != "" {
			spec.Tags = append(spec.Tags, tag)
		}
	}
	// An empty field removes the tags only if the form showed this user's tags.
	spec.KeepTags = len(spec.Tags) == 0 && q.PostFormValue("shown") != spec.Name
	if spec.KeepPassword && q.b.Metadata.User(spec.Name) == nil {
		return nil, wrong("a new user needs a password")
	}
	created, err := await(q, func(done func(bool, error)) { q.b.Metadata.PutUser(spec, done) })
	if err != nil {
		return nil, err
	}
	if !created {
		return q.done("users", nil, "The user %s was changed.", spec.Name)
	}
	return q.done("users", nil, "The user %s was created. It has no access until you add permissions.", spec.Name)
}

func deleteUser(q *request) (*view, error) {
	name := q.PostFormValue("user")
	if name == q.who.Name {
		return nil, wrong("you are logged in as %s", name)
	}
	if err := wait(q, func(done func(error)) { q.b.Metadata.DeleteUser(name, done) }); err != nil {
		return nil, err
	}
	if s := q.c.node.AMQP(); s != nil {
		s.EndUser(name)
	}
	return q.done("users", nil, "The user %s was deleted, and its connections were closed.", name)
}

// permit sets a user's permission in a vhost. Three empty patterns remove it.
func permit(q *request) (*view, error) {
	name, vhost := q.PostFormValue("user"), q.PostFormValue("in")
	patterns := []string{q.PostFormValue("configure"), q.PostFormValue("write"), q.PostFormValue("read")}
	err := wait(q, func(done func(error)) {
		if slices.Equal(patterns, []string{"", "", ""}) {
			q.b.Metadata.ClearPermission(name, vhost, done)
			return
		}
		q.b.Metadata.SetPermission(name, vhost, patterns[0], patterns[1], patterns[2], done)
	})
	if err != nil {
		return nil, err
	}
	return q.done("users", nil, "The permissions of %s in %s were changed.", name, vhost)
}

// permissionFields returns the form fields for a permission, or for a new one if p is not a
// permission.
func permissionFields(user string, p any) map[string]string {
	f := map[string]string{"user": user, "in": metadata.DefaultTenant, "configure": "", "write": "", "read": ""}
	if r, ok := p.(permissionRow); ok {
		f["in"], f["configure"], f["write"], f["read"] = r.Vhost, r.Configure, r.Write, r.Read
	}
	return f
}

func personFields(u *userRow) map[string]string {
	return map[string]string{"user": u.Name, "shown": u.Name, "tags": u.Tags, "title": "User " + u.Name, "password": ""}
}
