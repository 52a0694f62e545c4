package ops

import (
	"context"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/state/dynamic"
)

// Definer validates and stores definitions, with one method for each kind. It checks no permissions: an
// Operator does that before each operation, and an import once at its start, so that a file which changes
// the importing user's tags is not imported only in part. Its methods block until the change is committed
// or their context ends. It is safe for concurrent use.
type Definer struct {
	broker *broker.Broker
	client shard.Client
}

// NewDefiner returns a Definer that proposes changes for a client. A mirror, which alone may change its
// copies, passes shard.NoClient.
func NewDefiner(b *broker.Broker, client shard.Client) *Definer {
	return &Definer{broker: b, client: client}
}

// Definer returns a Definer for the request that ctx belongs to. It needs an administrator.
func (o *Operator) Definer(ctx context.Context) (*Definer, error) {
	if err := o.RequireAdministrator(); err != nil {
		return nil, err
	}
	return NewDefiner(o.broker, shard.ClientOf(ctx)), nil
}

// Node returns the node at which the Operator works.
func (o *Operator) Node() Node { return o.node }

// PutUser creates a user, or changes a user's password and tags.
func (d *Definer) PutUser(ctx context.Context, s *metadata.UserSpec) (created bool, err error) {
	return broker.AwaitValueContext(ctx, func(done func(bool, error)) { d.broker.Metadata.PutUser(d.client, s, done) })
}

// PutVhost creates a vhost, or replaces its metadata. If a user is named creator, that user gets full
// permissions in a new vhost, as in RabbitMQ's API.
func (d *Definer) PutVhost(ctx context.Context, name string, info metadata.TenantInfo, creator string) (created bool, err error) {
	if err := CheckVhostName(name); err != nil {
		return false, err
	}
	created, err = broker.AwaitValueContext(ctx, func(done func(bool, error)) { d.broker.Metadata.CreateTenant(d.client, name, info, done) })
	if err != nil || !created || d.broker.Metadata.User(creator) == nil {
		return created, err
	}
	return true, d.SetPermission(ctx, creator, apitypes.Permission{Tenant: name, Configure: ".*", Write: ".*", Read: ".*"})
}

// SetPermission replaces a user's permission in the vhost p.Tenant.
func (d *Definer) SetPermission(ctx context.Context, user string, p apitypes.Permission) error {
	return broker.AwaitContext(ctx, func(done func(error)) {
		d.broker.Metadata.SetPermission(d.client, user, p.Tenant, p.Configure, p.Write, p.Read, done)
	})
}

// SetTopicPermission limits the routing keys that a user may use at a topic exchange.
func (d *Definer) SetTopicPermission(ctx context.Context, user, vhost, exchange, write, read string) error {
	return broker.AwaitContext(ctx, func(done func(error)) {
		d.broker.Metadata.SetTopicPermission(d.client, user, vhost, exchange, write, read, done)
	})
}

// ClearTopicPermission removes a user's topic permission for an exchange, or all in the vhost if exchange is "".
func (d *Definer) ClearTopicPermission(ctx context.Context, user, vhost, exchange string) error {
	return broker.AwaitContext(ctx, func(done func(error)) { d.broker.Metadata.ClearTopicPermission(d.client, user, vhost, exchange, done) })
}

// AlterSettings changes the stored settings of the broker or of a group.
func (d *Definer) AlterSettings(ctx context.Context, cmd *dynamic.Alter) error {
	return broker.AwaitContext(ctx, func(done func(error)) { d.broker.Metadata.AlterSettings(d.client, cmd, false, done) })
}
