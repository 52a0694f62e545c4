package console

import (
	"cmp"
	"strings"

	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/accesscontrol"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

// userRow is a user.
type userRow struct {
	Name        string
	Tags        string
	Permissions []apitypes.Permission
	Rules       []string // Kafka ACLs, which apply to the default vhost
}

type usersPage struct {
	table[*userRow]
	Guest bool // the default user has the default password
}

func users(q *request) (*view, error) {
	p := &usersPage{Guest: accesscontrol.For(q.ops).GuestHasDefaultPassword()}
	list, err := accesscontrol.For(q.ops).Users()
	if err != nil {
		return nil, err
	}
	var all []*userRow
	for _, u := range list {
		r := &userRow{Name: u.Name, Tags: strings.Join(u.Tags, ", "), Permissions: u.Permissions}
		rules, err := accesscontrol.For(q.ops).RulesOf(u.Name)
		if err != nil {
			return nil, err
		}
		for _, rule := range rules {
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
	name, n := strings.TrimSpace(q.PostFormValue("user")), apitypes.NewUser{}
	if q.replacesUnseen(name) && q.users.User(name) != nil {
		return nil, ops.Errorf(ops.Conflict, "the user %s exists already: choose another name, or press Change in its row", name)
	}
	if q.PostFormValue("shown") == name { // an empty field removes the tags only if the form showed them
		n.Tags = []string{}
	}
	for tag := range strings.SplitSeq(q.PostFormValue("tags"), ",") {
		tag = strings.TrimSpace(tag)
		if tag != "" {
			n.Tags = append(n.Tags, tag)
		}
	}
	if password := q.PostFormValue("password"); password != "" {
		n.Password = &password
	} else if q.users.User(name) == nil {
		return nil, wrong("a new user needs a password")
	}
	created, err := accesscontrol.For(q.ops).PutUser(q.Context(), name, n)
	if err != nil {
		return nil, err
	}
	if !created {
		return q.done("users", nil, "The user %s was changed.", name)
	}
	return q.done("users", nil, "The user %s was created. It has no access until you add permissions.", name)
}

// replacesUnseen reports whether the form was opened for a new object, or for another object than
// the one that it would now replace. The hidden field "shown" identifies the object that was opened.
func (q *request) replacesUnseen(id string) bool {
	return q.PostForm.Has("shown") && q.PostFormValue("shown") != id
}

func deleteUser(q *request) (*view, error) {
	name := q.PostFormValue("user")
	if name == q.who.Name {
		return nil, wrong("you are logged in as %s", name)
	}
	if err := accesscontrol.For(q.ops).DeleteUser(q.Context(), name); err != nil {
		return nil, err
	}
	return q.done("users", nil, "The user %s was deleted, and its connections were closed.", name)
}

// permit sets a user's permission in a vhost. Three empty patterns remove it.
func permit(q *request) (*view, error) {
	name, vhost := q.PostFormValue("user"), q.PostFormValue("in")
	p := apitypes.Permission{
		Tenant:    vhost,
		Configure: q.PostFormValue("configure"),
		Write:     q.PostFormValue("write"),
		Read:      q.PostFormValue("read"),
	}
	var err error
	if p.Configure+p.Write+p.Read == "" {
		err = accesscontrol.For(q.ops).ClearPermission(q.Context(), name, vhost)
	} else {
		err = accesscontrol.For(q.ops).SetPermission(q.Context(), name, p)
	}
	if err != nil {
		return nil, err
	}
	return q.done("users", nil, "The permissions of %s in %s were changed.", name, vhost)
}

// permissionFields returns the form fields for a permission, or for a new one if p is not a
// permission.
func permissionFields(user string, p any) map[string]string {
	f := map[string]string{"user": user, "in": ops.DefaultVhost, "configure": "", "write": "", "read": ""}
	if r, ok := p.(apitypes.Permission); ok {
		f["in"], f["configure"], f["write"], f["read"] = r.Tenant, r.Configure, r.Write, r.Read
	}
	return f
}

func personFields(u *userRow) map[string]string {
	return map[string]string{"user": u.Name, "shown": u.Name, "tags": u.Tags, "title": "User " + u.Name, "password": ""}
}
