package ops

import (
	"cmp"
	"context"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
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
		list = append(list, apitypes.Policy{Name: p.Name, Pattern: p.Pattern, ApplyTo: p.ApplyTo, Priority: p.Priority, Definition: decodeArguments(p.Definition)})
	}
	return list, err
}

// PutPolicy creates or replaces a policy. It ignores p.Name.
func (o *Operator) PutPolicy(ctx context.Context, name string, operator bool, p *apitypes.Policy) error {
	definition, err := encodeArguments(p.Definition)
	if err = cmp.Or(o.RequireAdministrator(), err); err != nil {
		return err
	}
	policy := &metadata.Policy{
		Tenant: o.Tenant, Name: name, Operator: operator, Pattern: p.Pattern, ApplyTo: p.ApplyTo, Priority: p.Priority, Definition: definition,
	}
	_, err = broker.AwaitValueContext(ctx, func(done func(bool, error)) { o.broker.Metadata.PutPolicy(policy, done) })
	return err
}

// DeletePolicy deletes a policy.
func (o *Operator) DeletePolicy(ctx context.Context, name string, operator bool) error {
	if err := o.RequireAdministrator(); err != nil {
		return err
	}
	return broker.AwaitContext(ctx, func(done func(error)) { o.broker.Metadata.DeletePolicy(o.Tenant, name, operator, done) })
}
