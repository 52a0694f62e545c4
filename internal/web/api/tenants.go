package api

import (
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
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
	return broker.AwaitValueContext(c.Context(), func(done func([]apitypes.Tenant, error)) {
		c.b.Metadata.DescribeTenants(func(names []string, infos []metadata.TenantInfo) {
			list := []apitypes.Tenant{}
			for i, name := range names {
				list = append(list, apitypes.Tenant{Name: name, Description: infos[i].Description, Tags: infos[i].Tags, QueueType: infos[i].QueueType})
			}
			done(list, nil)
		})
	})
}

func putTenant(c *call, t apitypes.Tenant) (apitypes.Tenant, error) {
	if t.Name != "" && t.Name != c.name() {
		return apitypes.Tenant{}, wrong("the body names another tenant, '%s'", t.Name)
	}
	t.Name = c.name()
	info := metadata.TenantInfo{Description: t.Description, Tags: t.Tags, QueueType: t.QueueType}
	created, err := broker.AwaitValueContext(c.Context(), func(done func(bool, error)) { c.b.Metadata.CreateTenant(t.Name, info, done) })
	c.existed = !created
	return t, err
}

func deleteTenant(c *call) error {
	err := broker.AwaitContext(c.Context(), func(done func(error)) { c.b.DeleteTenant(c.name(), done) })
	if s := c.node.AMQP(); err == nil && s != nil {
		s.EndVhost(c.name())
	}
	return err
}

func protectTenant(protected bool) func(*call) error {
	return func(c *call) error {
		return broker.AwaitContext(c.Context(), func(done func(error)) { c.b.Metadata.ProtectTenant(c.name(), protected, done) })
	}
}
