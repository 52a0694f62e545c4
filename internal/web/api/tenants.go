package api

import (
	"github.com/polylog-mq/polylog/internal/ops/accesscontrol"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func tenantRoutes() []endpoint {
	return []endpoint{
		withResult("GET /v1/tenants", "List vhosts", listTenants),
		withBodyAndResult("PUT /v1/tenants/{name}", "Create or change a vhost", putTenant),
		plain("DELETE /v1/tenants/{name}", "Delete a vhost and everything in it", deleteTenant),
		plain("PUT /v1/tenants/{name}/protection", "Protect a vhost from deletion", protectTenant(true)),
		plain("DELETE /v1/tenants/{name}/protection", "Allow a vhost to be deleted", protectTenant(false)),
	}
}

func listTenants(c *call) ([]apitypes.Tenant, error) {
	return accesscontrol.For(c.ops).Vhosts(c.Context())
}

func putTenant(c *call, t apitypes.Tenant) (apitypes.Tenant, error) {
	if t.Name != "" && t.Name != c.name() {
		return apitypes.Tenant{}, wrong("the body names another tenant, '%s'", t.Name)
	}
	t.Name, t.Protected = c.name(), c.node.Broker().Metadata.TenantProtected(c.name())
	created, err := accesscontrol.For(c.ops).PutVhost(c.Context(), t)
	c.existed = !created
	return t, err
}

func deleteTenant(c *call) error { return accesscontrol.For(c.ops).DeleteVhost(c.Context(), c.name()) }

func protectTenant(protected bool) func(*call) error {
	return func(c *call) error { return accesscontrol.For(c.ops).ProtectVhost(c.Context(), c.name(), protected) }
}
