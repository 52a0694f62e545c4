package ops

import (
	"cmp"
	"context"
	"fmt"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/refusal"
	"github.com/polylog-mq/polylog/internal/security/audit"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// RequireAdministrator returns a Denied error unless the principal is an administrator.
func (o *Operator) RequireAdministrator() error {
	if o.broker.Authorize(o.Who, access.Admin, access.Resource{Type: access.Cluster}) != nil {
		return Errorf(Denied, "only administrators may do this; %s is not one", o.Who)
	}
	return nil
}

// Authorize returns a Denied error unless the principal may perform an action on an object of the
// tenant. Administrators may do everything, and users with the tag monitoring may describe
// everything, except through AsAMQPClient. Other users need the same permission as their clients do.
func (o *Operator) Authorize(a access.Action, on access.Type, name string) error {
	return o.AuthorizeRight(o.right(a, on, name))
}

func (o *Operator) right(a access.Action, on access.Type, name string) access.Right {
	return access.Right{Action: a, Resource: access.Resource{Tenant: o.Tenant, Type: on, Name: name}}
}

// principal returns Who with the Operator's entry point. Who itself lacks access.ViaOperator, since it is also handed
// to SQL, jobs and the registry, where tags grant nothing.
func (o *Operator) principal() access.Principal {
	who := o.Who
	who.Via = cmp.Or(who.Via, access.ViaOperator)
	return who
}

// AuthorizeRight is Authorize for any resource of the tenant.
func (o *Operator) AuthorizeRight(r access.Right) error { return o.decide(o.principal(), r) }

// RequireRights checks what a definition needs.
func (o *Operator) RequireRights(needs []access.Right) error {
	return access.Require(needs, o.AuthorizeRight)
}

// MaySeeSettings reports whether a description may include the settings of a topic or group. As in
// Kafka, that needs a permission of its own, which the tag monitoring does not grant.
func (o *Operator) MaySeeSettings(on access.Type, name string) bool {
	return o.Authorize(access.DescribeConfigs, on, name) == nil
}

// authorizeAsClient checks the permission that the principal's clients need. Tags grant nothing.
func (o *Operator) authorizeAsClient(a access.Action, on access.Type, name string) error {
	return o.decide(o.Who, o.right(a, on, name))
}

// decide asks the broker about each object that a right's name can stand for.
func (o *Operator) decide(who access.Principal, right access.Right) (err error) {
	a, r := right.Action, right.Resource
	who.Tenant = shard.TenantKey(o.Tenant)
	if o.ViaManagement() { // it knows no Kafka names, and words its refusals as AMQP does
		if err := o.broker.Authorize(who, a, r); err != nil {
			return FromAMQP(refusal.Denied(who.Name, r, err))
		}
		return nil
	}
	r.Tenant = who.Tenant
	// Operations look a topic up by its own name or by its Kafka name. One name can therefore
	// refer to two different objects.
	byKafka := r.Tenant == "" && r.Type == access.Topic && r.Naming == access.OwnName && o.broker.Metadata.Topic(r.Name) != nil
	if !byKafka || o.broker.Metadata.TopicOf(o.Tenant, r.Name) != nil {
		err = o.broker.Authorize(who, a, r)
	}
	r.Naming = access.KafkaName
	if byKafka && err == nil {
		err = o.broker.Authorize(who, a, r)
	}
	return err
}

// Administer starts a change that needs an administrator, and waits for its result.
func (o *Operator) Administer(ctx context.Context, start func(done func(error))) error {
	if err := o.RequireAdministrator(); err != nil {
		return err
	}
	return broker.AwaitContext(ctx, start)
}

// SetAuditTarget names the object in the audit entry of the request that ctx belongs to.
func SetAuditTarget(ctx context.Context, format string, args ...any) {
	audit.RequestOf(ctx).Target = fmt.Sprintf(format, args...)
}

// UserClient returns a client whose definitions obey the principal's denials. None apply to an administrator, except in
// RabbitMQ's API.
func (o *Operator) UserClient(ctx context.Context) shard.Client {
	if !o.ViaManagement() && o.RequireAdministrator() == nil {
		return shard.ClientOf(ctx)
	}
	return metadata.ClientFor(o.principal(), shard.ClientOf(ctx))
}
