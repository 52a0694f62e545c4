package accesscontrol

import (
	"context"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

// Vhosts returns all vhosts, sorted by name.
func (o *Operator) Vhosts(ctx context.Context) ([]apitypes.Tenant, error) {
	if err := o.RequireAdministrator(); err != nil {
		return nil, err
	}
	return broker.AwaitValueContext(ctx, func(done func([]apitypes.Tenant, error)) {
		o.broker.Metadata.DescribeTenants(func(names []string, infos []metadata.TenantInfo) {
			list := []apitypes.Tenant{}
			for i, name := range names {
				list = append(list, apitypes.Tenant{
					Name: name, Description: infos[i].Description, Tags: infos[i].Tags, QueueType: infos[i].QueueType,
					Protected: o.broker.Metadata.TenantProtected(name),
				})
			}
			done(list, nil)
		})
	})
}

// PutVhost creates a vhost, or replaces its description, tags and default queue type. It ignores
// t.Protected; see ProtectVhost.
func (o *Operator) PutVhost(ctx context.Context, t apitypes.Tenant) (created bool, err error) {
	d, err := o.Definer(ctx)
	if err != nil {
		return false, err
	}
	return d.PutVhost(ctx, t.Name, metadata.TenantInfo{Description: t.Description, Tags: t.Tags, QueueType: t.QueueType}, "")
}

// DeleteVhost deletes a vhost with everything in it, and closes its AMQP connections.
func (o *Operator) DeleteVhost(ctx context.Context, name string) error {
	err := o.Administer(ctx, func(done func(error)) { o.broker.DeleteTenant(shard.ClientOf(ctx), name, done) })
	if s := o.node.AMQP(); err == nil && s != nil {
		s.EndVhost(name)
	}
	return err
}

// ProtectVhost turns a vhost's deletion protection on or off.
func (o *Operator) ProtectVhost(ctx context.Context, name string, protected bool) error {
	d, err := o.Definer(ctx)
	if err != nil {
		return err
	}
	return d.ProtectVhost(ctx, name, protected)
}
