package ops

import (
	"context"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/broker/sns"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/draft"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/dynamic"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// Definer validates and stores definitions, with one method for each kind. It checks no permissions: an
// Operator does that before each operation, and an import once at its start, so that a file which changes
// the importing user's tags is not imported only in part. Its methods block until the change is committed
// or their context ends. It is safe for concurrent use. See also Definer.ValidateOnly.
type Definer struct {
	broker *broker.Broker
	client shard.Client
	draft  *draft.Draft // not nil if the Definer only validates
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

// ValidateOnly returns a Definer that changes nothing. Its methods return the errors that d's would return after the
// same earlier calls, except those about resource limits and routes to an SNS topic with a denial.
// It is not safe for concurrent use, and its methods that only delete must not be called.
func (d *Definer) ValidateOnly(ctx context.Context) (*Definer, error) {
	f, err := draft.New(ctx, d.broker, d.client)
	if err != nil {
		return nil, err
	}
	return &Definer{broker: d.broker, client: d.client, draft: f}, nil
}

// TakeEffect returns the strongest effect of the calls of a validate-only Definer since the last TakeEffect.
func (d *Definer) TakeEffect() draft.Effect { return d.draft.TakeEffect() }

// PutUser creates a user, or changes a user's password and tags.
func (d *Definer) PutUser(ctx context.Context, s *metadata.UserSpec) (created bool, err error) {
	if d.draft != nil {
		return d.draft.PutUser(s)
	}
	return broker.AwaitValueContext(ctx, func(done func(bool, error)) { d.broker.Metadata.PutUser(d.client, s, done) })
}

// PutVhost creates a vhost, or replaces its metadata. If a user is named creator, that user gets full
// permissions in a new vhost, as in RabbitMQ's API.
func (d *Definer) PutVhost(ctx context.Context, name string, info metadata.TenantInfo, creator string) (created bool, err error) {
	if err := checkVhostName(name); err != nil {
		return false, err
	}
	if d.draft != nil {
		return d.draft.PutVhost(name, info)
	}
	created, err = broker.AwaitValueContext(ctx, func(done func(bool, error)) { d.broker.Metadata.CreateTenant(d.client, name, info, done) })
	if err != nil || !created || d.broker.Metadata.User(creator) == nil {
		return created, err
	}
	return true, d.SetPermission(ctx, creator, apitypes.Permission{Tenant: name, Configure: ".*", Write: ".*", Read: ".*"})
}

// SetPermission replaces a user's permission in the vhost p.Tenant.
func (d *Definer) SetPermission(ctx context.Context, user string, p apitypes.Permission) error {
	if d.draft != nil {
		return d.draft.SetPermission(user, p)
	}
	return broker.AwaitContext(ctx, func(done func(error)) {
		d.broker.Metadata.SetPermission(d.client, user, p.Tenant, p.Configure, p.Write, p.Read, done)
	})
}

// SetTopicPermission limits the routing keys that a user may use at a topic exchange.
func (d *Definer) SetTopicPermission(ctx context.Context, user, vhost, exchange, write, read string) error {
	if d.draft != nil {
		return d.draft.SetTopicPermission(user, vhost, exchange, write, read)
	}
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

// HasVhost reports whether a vhost exists, or would be created by a validate-only Definer.
func (d *Definer) HasVhost(name string) bool {
	if d.draft != nil {
		return d.draft.CheckVhost(name) == nil
	}
	return d.broker.Metadata.Tenant(name)
}

// ProtectVhost turns a vhost's deletion protection on or off.
func (d *Definer) ProtectVhost(ctx context.Context, name string, protected bool) error {
	if d.draft != nil {
		return d.draft.ProtectVhost(name, protected)
	}
	return broker.AwaitContext(ctx, func(done func(error)) { d.broker.Metadata.ProtectTenant(d.client, name, protected, done) })
}

// PutRule adds an ACL, even one that has no effect.
func (d *Definer) PutRule(ctx context.Context, r access.Rule) error {
	if d.draft != nil {
		return d.draft.PutRule(r)
	}
	return broker.AwaitContext(ctx, func(done func(error)) { d.broker.Metadata.PutRules(d.client, []access.Rule{r}, done) })
}

// PutPolicy creates or replaces a policy, with the definition that StoredPolicy returns.
func (d *Definer) PutPolicy(ctx context.Context, p *metadata.Policy) (created bool, err error) {
	p = new(*p)
	p.Definition = route.Table(StoredPolicy(field.Table(p.Definition), p.Operator))
	if d.draft != nil {
		created, err = d.draft.PutPolicy(p)
	} else {
		created, err = broker.AwaitValueContext(ctx, func(done func(bool, error)) { d.broker.Metadata.PutPolicy(d.client, p, done) })
	}
	return created, explainDelayedRetry(p, err)
}

// DeclareExchange creates an exchange, or compares the declaration with the existing one.
func (d *Definer) DeclareExchange(ctx context.Context, s *metadata.ExchangeSpec) (created bool, err error) {
	if d.draft != nil {
		return d.draft.DeclareExchange(s)
	}
	return broker.AwaitValueContext(ctx, func(done func(bool, error)) { d.broker.Metadata.DeclareExchange(d.client, s, done) })
}

// CreateSNSTopic creates an SNS topic, or compares it with the existing one.
func (d *Definer) CreateSNSTopic(ctx context.Context, s *sns.TopicSpec) (created bool, err error) {
	if d.draft != nil {
		return d.draft.CreateSNSTopic(s)
	}
	return broker.AwaitValueContext(ctx, func(done func(bool, error)) { d.broker.SNS.CreateTopic(d.client, s, done) })
}

// ImportBinding adds a binding that is described completely; see metadata.Metadata.ImportBinding.
func (d *Definer) ImportBinding(ctx context.Context, b *metadata.Binding) error {
	if d.draft != nil {
		return d.draft.ImportBinding(ctx, b)
	}
	return broker.AwaitContext(ctx, func(done func(error)) { d.broker.Metadata.ImportBinding(d.client, b, done) })
}

// Subscribe subscribes a queue to an SNS topic, or compares the attributes with those of the existing subscription.
func (d *Definer) Subscribe(ctx context.Context, vhost, topic, queue string, attributes map[string]string) error {
	t := d.broker.SNS.Topic(vhost, topic)
	if t != nil {
		if err := d.broker.SNS.CheckProtected(t); err != nil {
			return err
		}
	}
	switch {
	case d.draft != nil:
		return d.draft.Subscribe(vhost, topic, queue, attributes)
	case t == nil:
		return draft.ErrNoSNSTopic
	}
	return broker.AwaitContext(ctx, func(done func(error)) {
		d.broker.SNS.Subscribe(d.client, t, queue, attributes, func(_ *sns.Subscription, err error) { done(err) })
	})
}

// checkVhostName refuses the empty name, which the broker would take for the default vhost.
func checkVhostName(name string) error {
	if name == "" {
		return Errorf(Invalid, "a vhost needs a name")
	}
	return nil
}
