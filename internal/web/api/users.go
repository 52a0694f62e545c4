package api

import (
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func userRoutes() []endpoint {
	return []endpoint{
		withResult("GET /v1/users", "List users and their permissions", listUsers),
		withBody("PUT /v1/users/{name}", "Create or change a user", putUser),
		plain("DELETE /v1/users/{name}", "Delete a user", deleteUser),
		withBody("PUT /v1/users/{name}/permission", "Set a user's permission in a vhost", setPermission),
		plain("DELETE /v1/users/{name}/permission", "Remove a user's permission in a vhost", clearPermission),
	}
}

func listUsers(c *call) ([]apitypes.User, error) {
	list := []apitypes.User{}
	for _, u := range c.b.Metadata.Users() {
		out := apitypes.User{Name: u.Name, Tags: append([]string{}, u.Tags...), Permissions: []apitypes.Permission{}, Login: loginOf(u), Rules: len(c.b.Metadata.RulesOf(u.Name))}
		for i := range u.Permissions {
			p := &u.Permissions[i]
			tenant := p.Tenant
			if tenant == "" {
				tenant = metadata.DefaultTenant
			}
			out.Permissions = append(out.Permissions, apitypes.Permission{
				Tenant: tenant, Configure: p.Configure.String(), Write: p.Write.String(), Read: p.Read.String(),
			})
		}
		list = append(list, out)
	}
	return list, nil
}

func putUser(c *call, n apitypes.NewUser) error {
	spec := &metadata.UserSpec{Name: c.name(), KeepPassword: n.Password == nil, Tags: n.Tags, KeepTags: n.Tags == nil}
	if n.Password != nil {
		if spec.Password = *n.Password; spec.Password == "" {
			return wrong("the password is empty")
		}
	}
	created, err := broker.AwaitValueContext(c.Context(), func(done func(bool, error)) { c.b.Metadata.PutUser(spec, done) })
	c.existed = !created
	return err
}

func deleteUser(c *call) error {
	err := broker.AwaitContext(c.Context(), func(done func(error)) { c.b.Metadata.DeleteUser(c.name(), done) })
	if s := c.node.AMQP(); err == nil && s != nil {
		s.EndUser(c.name())
	}
	return err
}

func setPermission(c *call, p apitypes.Permission) error {
	return broker.AwaitContext(c.Context(), func(done func(error)) {
		c.b.Metadata.SetPermission(c.name(), c.tenant, p.Configure, p.Write, p.Read, done)
	})
}

func clearPermission(c *call) error {
	return broker.AwaitContext(c.Context(), func(done func(error)) { c.b.Metadata.ClearPermission(c.name(), c.tenant, done) })
}
