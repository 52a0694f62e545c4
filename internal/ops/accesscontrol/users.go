package accesscontrol

import (
	"cmp"
	"context"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// Users returns all users with their permissions, sorted by name. It needs an administrator, as
// do all operations on users, ACLs, credentials, quotas, vhosts and the cluster.
func (o *Operator) Users() ([]apitypes.User, error) {
	if err := o.RequireAdministrator(); err != nil {
		return nil, err
	}
	list := []apitypes.User{}
	for _, u := range o.broker.Metadata.Users() {
		out := apitypes.User{
			Name: u.Name, Tags: append([]string{}, u.Tags...), Permissions: []apitypes.Permission{},
			Login: loginOf(u), Rules: len(o.broker.Metadata.RulesOf(u.Name)),
		}
		for i := range u.Permissions {
			p := &u.Permissions[i]
			out.Permissions = append(out.Permissions, apitypes.Permission{
				Tenant: cmp.Or(p.Tenant, metadata.DefaultTenant), Configure: p.Configure.String(), Write: p.Write.String(), Read: p.Read.String(),
			})
		}
		list = append(list, out)
	}
	return list, nil
}

// loginOf returns which mechanisms can check the user's password.
func loginOf(u *access.User) string {
	switch {
	case len(u.Verifiers) > 0:
		return apitypes.LoginAny
	case len(u.Hash) > 0:
		return apitypes.LoginNoScram
	}
	return apitypes.LoginNone
}

// PutUser creates a user, or changes a user's password and tags.
func (o *Operator) PutUser(ctx context.Context, name string, n apitypes.NewUser) (created bool, err error) {
	if err := o.RequireAdministrator(); err != nil {
		return false, err
	}
	spec := &metadata.UserSpec{Name: name, KeepPassword: n.Password == nil, Tags: n.Tags, KeepTags: n.Tags == nil}
	if n.Password != nil {
		spec.Password = *n.Password
		if spec.Password == "" {
			return false, ops.Errorf(ops.Invalid, "the password is empty")
		}
	}
	return ops.NewDefiner(o.broker, shard.ClientOf(ctx)).PutUser(ctx, spec)
}

// DeleteUser deletes a user with its permissions, ACLs and credentials. The user's AMQP
// connections are closed at once, and its other connections at their next request.
func (o *Operator) DeleteUser(ctx context.Context, name string) error {
	err := o.Administer(ctx, func(done func(error)) { o.broker.Metadata.DeleteUser(shard.ClientOf(ctx), name, done) })
	if s := o.node.AMQP(); err == nil && s != nil {
		s.EndUser(name)
	}
	return err
}

// SetPermission replaces a user's permission in the vhost p.Tenant.
func (o *Operator) SetPermission(ctx context.Context, user string, p apitypes.Permission) error {
	d, err := o.Definer(ctx)
	if err != nil {
		return err
	}
	return d.SetPermission(ctx, user, p)
}

// ClearPermission removes a user's permission in a vhost.
func (o *Operator) ClearPermission(ctx context.Context, user, vhost string) error {
	return o.Administer(ctx, func(done func(error)) { o.broker.Metadata.ClearPermission(shard.ClientOf(ctx), user, vhost, done) })
}

// GuestHasDefaultPassword reports whether the user guest exists with its initial password. Only an administrator is told.
func (o *Operator) GuestHasDefaultPassword() bool {
	return o.RequireAdministrator() == nil && o.broker.Metadata.Authenticate(access.GuestName, access.GuestName, true)
}
