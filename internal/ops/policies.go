package ops

import (
	"cmp"
	"context"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// Policies lists the policies, or the operator policies. Like the other operations on policies, it
// needs an administrator.
func (o *Operator) Policies(ctx context.Context, operator bool) ([]apitypes.Policy, error) {
	if err := o.RequireAdministrator(); err != nil {
		return nil, err
	}
	policies, err := broker.AwaitValueContext(ctx, func(done func([]*metadata.Policy, error)) {
		o.broker.Metadata.Policies(o.Tenant, operator, func(list []*metadata.Policy) { done(list, nil) })
	})
	list := []apitypes.Policy{}
	for _, p := range policies {
		list = append(list, apitypes.Policy{
			Name: p.Name, Pattern: p.Pattern, ApplyTo: p.ApplyTo, Priority: p.Priority, Definition: decodeArguments(p.Definition),
			Warnings: o.broker.Metadata.PolicyWarnings(p),
		})
	}
	return list, err
}

// authorizePolicies returns a Denied error unless the principal may change policies of this kind.
func (o *Operator) authorizePolicies(operator bool) error {
	u := o.broker.Metadata.User(o.Who.Name)
	if o.viaManagement() && u != nil && (u.HasTag(access.AdministratorTag) || !operator && u.HasTag(access.PolicymakerTag)) {
		return nil
	}
	return o.RequireAdministrator()
}

// PutPolicy creates or replaces a policy. It ignores p.Name.
func (o *Operator) PutPolicy(ctx context.Context, name string, operator bool, p *apitypes.Policy) (created bool, err error) {
	definition, err := fieldTable(p.Table, p.Definition)
	if err = cmp.Or(o.authorizePolicies(operator), err); err != nil {
		return false, err
	}
	policy := &metadata.Policy{
		Tenant: o.Tenant, Name: name, Operator: operator, Pattern: p.Pattern, ApplyTo: p.ApplyTo, Priority: p.Priority, Definition: definition,
	}
	client := shard.ClientOf(ctx)
	if u := o.broker.Metadata.User(o.Who.Name); u == nil || !u.HasTag(access.AdministratorTag) {
		client, policy.Author = o.userClient(ctx), o.Who.Name
	}
	return NewDefiner(o.broker, client).PutPolicy(ctx, policy)
}

// DeletePolicy deletes a policy.
func (o *Operator) DeletePolicy(ctx context.Context, name string, operator bool) error {
	if err := o.authorizePolicies(operator); err != nil {
		return err
	}
	return broker.AwaitContext(ctx, func(done func(error)) {
		o.broker.Metadata.DeletePolicy(shard.ClientOf(ctx), o.Tenant, name, operator, done)
	})
}
