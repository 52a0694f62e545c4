package api

import (
	"github.com/polylog-mq/polylog/internal/ops/accesscontrol"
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

func listUsers(c *call) ([]apitypes.User, error) { return accesscontrol.For(c.ops).Users() }

func putUser(c *call, n apitypes.NewUser) error {
	created, err := accesscontrol.For(c.ops).PutUser(c.Context(), c.name(), n)
	c.existed = !created
	return err
}

func deleteUser(c *call) error { return accesscontrol.For(c.ops).DeleteUser(c.Context(), c.name()) }

func setPermission(c *call, p apitypes.Permission) error {
	p.Tenant = c.ops.Tenant
	return accesscontrol.For(c.ops).SetPermission(c.Context(), c.name(), p)
}

func clearPermission(c *call) error {
	return accesscontrol.For(c.ops).ClearPermission(c.Context(), c.name(), c.ops.Tenant)
}
