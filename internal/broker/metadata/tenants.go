package metadata

import (
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/state/parameter"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// DefaultTenant is the tenant of Kafka's clients and of AMQP's vhost "/". It
// always exists. Tenants are named as AMQP names vhosts; "" stands for the
// default tenant too.
const DefaultTenant = route.DefaultTenantName

// TenantInfo is a tenant's metadata.
type TenantInfo = route.TenantInfo

// Tenant reports whether a tenant exists. It takes no lock.
func (x *Metadata) Tenant(name string) bool {
	return x.node.Routes.Snapshot().Tenant(shard.TenantKey(name))
}

// QueueArguments returns the arguments of a queue to be declared, adding the tenant's default
// queue type if they specify none; see route.Snapshot.QueueArguments. It takes no lock.
func (x *Metadata) QueueArguments(tenant string, q *route.Queue) route.Table {
	return x.node.Routes.Snapshot().QueueArguments(shard.TenantKey(tenant), q)
}

// Tenants iterates over a snapshot of the tenants, sorted by name.
func (x *Metadata) Tenants() iter.Seq[string] {
	names := x.node.Routes.Snapshot().Tenants()
	for i := range names {
		names[i] = route.TenantName(names[i])
	}
	slices.Sort(names)
	return slices.Values(names)
}

// CreateTenant creates a tenant with its predeclared exchanges, or updates an existing
// one's info (created is false). ErrInvalidArgument.
func (x *Metadata) CreateTenant(client shard.Client, name string, info TenantInfo, done func(created bool, err error)) {
	var err error
	if info.QueueType, err = route.ParseQueueType(info.QueueType); err != nil {
		done(false, err)
		return
	}
	x.machine.proposeRoute(client, &route.PutTenant{Name: shard.TenantKey(name), Info: info}, func(r routeResult, err error) {
		done(r.Created, err)
	})
}

// DescribeTenants passes done the tenants' names and info, sorted by name.
func (x *Metadata) DescribeTenants(done func(names []string, infos []TenantInfo)) {
	x.machine.Post(func() {
		var names []string
		var infos []TenantInfo
		for _, t := range x.machine.routes.Tenants() {
			names, infos = append(names, route.TenantName(t.Name)), append(infos, t.Info)
		}
		done(names, infos)
	})
}

// ProtectTenant turns a tenant's deletion protection on or off. Error: ErrUnknownTenant.
func (x *Metadata) ProtectTenant(client shard.Client, name string, protected bool, done func(error)) {
	k := protection(name)
	if protected {
		x.PutParameter(client, &Parameter{Key: k, Value: []byte("true")}, func(_ bool, err error) { done(err) })
		return
	}
	x.DeleteParameter(client, k, func(err error) {
		switch {
		case !errors.Is(err, parameter.ErrUnknown):
		case x.Tenant(name):
			err = nil
		default:
			err = fmt.Errorf("%w: '%s'", route.ErrUnknownTenant, name)
		}
		done(err)
	})
}

// TenantProtected reports whether a tenant is protected. It takes no lock.
func (x *Metadata) TenantProtected(name string) bool {
	return x.Parameter(protection(name)) != nil
}

// protection names the parameter that protects a tenant.
func protection(tenant string) ParameterKey {
	return ParameterKey{Component: parameter.TenantMetadata, Tenant: tenant, Name: parameter.Protected}
}

// DeleteTenant deletes a tenant with its definitions and topics, and answers when the
// shards have dropped its queues. ErrUnknownTenant, ErrDefaultTenant, ErrProtected.
func (x *Metadata) DeleteTenant(client shard.Client, name string, done func(err error)) {
	if x.TenantProtected(name) {
		done(fmt.Errorf("vhost '%s' is %w", name, ErrProtected))
		return
	}
	x.machine.proposeRoute(client, &route.DeleteTenant{Name: shard.TenantKey(name)}, func(r routeResult, err error) {
		if err != nil {
			done(err)
			return
		}
		x.machine.whenAllSettled(r.deleted, done)
	})
}
