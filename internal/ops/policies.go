package ops

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/route"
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
			Name: p.Name, Pattern: p.Pattern, ApplyTo: p.ApplyTo, Priority: p.Priority, Definition: DecodeArguments(p.Definition),
			Warnings: o.broker.Metadata.PolicyWarnings(p),
		})
	}
	return list, err
}

// authorizePolicies returns a Denied error unless the principal may change policies of this kind.
func (o *Operator) authorizePolicies(operator bool) error {
	u := o.broker.Metadata.User(o.Who.Name)
	if o.ViaManagement() && u != nil && (u.HasTag(access.AdministratorTag) || !operator && u.HasTag(access.PolicymakerTag)) {
		return nil
	}
	return o.RequireAdministrator()
}

// PutPolicy creates or replaces a policy. It ignores p.Name.
func (o *Operator) PutPolicy(ctx context.Context, name string, operator bool, p *apitypes.Policy) (created bool, err error) {
	definition, err := FieldTable(p.Table, p.Definition)
	if err = cmp.Or(o.authorizePolicies(operator), err); err != nil {
		return false, err
	}
	policy := &metadata.Policy{
		Tenant: o.Tenant, Name: name, Operator: operator, Pattern: p.Pattern, ApplyTo: p.ApplyTo, Priority: p.Priority, Definition: definition,
	}
	client := shard.ClientOf(ctx)
	if u := o.broker.Metadata.User(o.Who.Name); u == nil || !u.HasTag(access.AdministratorTag) {
		client, policy.Author = o.UserClient(ctx), o.Who.Name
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

// StoredPolicy returns the definition under which a policy is stored: RabbitMQ's keys for delayed retries become
// Polylog's, because the state machine, also that of earlier releases, refuses a key that it does not know. The keys
// stay, and are refused, if a backoff cannot express them, if the policy also has a backoff of its own, or if it is an
// operator policy, which cannot have one.
func StoredPolicy(definition field.Table, operator bool) field.Table {
	const prefix = shard.DelayedRetryPolicyKeys
	retry, ok := shard.DelayedRetry(route.Table(definition), prefix)
	if !ok || operator || !route.Table(definition).Valid() {
		return definition
	}
	var stored field.Table
	for name, v := range definition.All() {
		switch key := string(name); key {
		case "retry-first-ms", "retry-cap-ms", "retry-factor":
			return definition
		case prefix + "type", prefix + "min", prefix + "max":
		default:
			stored = stored.AppendValue(key, v)
		}
	}
	stored = stored.AppendInt("retry-first-ms", retry.First)
	if retry.First == 0 {
		return stored
	}
	return stored.AppendInt("retry-cap-ms", retry.Cap).AppendInt("retry-factor", int64(retry.Factor))
}

// delayedRetryError rewords an UnknownSettingsError. It wraps that error, so that the status stays the same, and an
// import still leaves out only the refused keys.
type delayedRetryError struct {
	text    string
	unknown error
}

func (e *delayedRetryError) Error() string { return e.text }

func (e *delayedRetryError) Unwrap() error { return e.unknown }

// explainDelayedRetry says what is wrong with the keys that StoredPolicy has left in a policy, which the state machine
// only calls unknown. It returns any other error unchanged.
func explainDelayedRetry(p *metadata.Policy, err error) error {
	unknown, ok := errors.AsType[*broker.UnknownSettingsError](err)
	if !ok {
		return err
	}
	const prefix = shard.DelayedRetryPolicyKeys
	var ofRetry, others []string
	for _, name := range unknown.Names {
		switch name {
		case prefix + "type", prefix + "min", prefix + "max":
			ofRetry = append(ofRetry, name)
		default:
			others = append(others, name)
		}
	}
	if ofRetry == nil {
		return err
	}
	text := "cannot apply " + strings.Join(ofRetry, ", ") + ": " + delayedRetryProblem(p)
	if others != nil {
		text += "; " + (&broker.UnknownSettingsError{Names: others}).Error()
	}
	return &delayedRetryError{text, err}
}

// delayedRetryProblem says why StoredPolicy has not converted a policy's keys for delayed retries.
func delayedRetryProblem(p *metadata.Policy) string {
	_, valid := shard.DelayedRetry(p.Definition, shard.DelayedRetryPolicyKeys)
	switch kind := p.Definition.Text(shard.DelayedRetryPolicyKeys + "type"); {
	case p.Operator:
		return "an operator policy cannot set a retry backoff; use an ordinary policy"
	case valid:
		return "the policy also has retry-first-ms, retry-cap-ms or retry-factor; keep only one kind of keys"
	case kind == "returned":
		return "the type returned is not supported, because every requeue counts as a failed delivery; use the type all"
	case kind != "all" && kind != "failed":
		return "delayed-retry-type must be all, failed or disabled"
	}
	return "delayed-retry-min is required, and each delay must be a number of milliseconds above 0, not a string"
}
