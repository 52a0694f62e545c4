package routing

import (
	"cmp"
	"context"
	"iter"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/declare"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// The values of apitypes.Binding.DestinationType.
const (
	toQueue    = "queue"
	toExchange = "exchange"
)

func (o *Operator) describeExchange(x *metadata.Exchange) apitypes.Exchange {
	return apitypes.Exchange{
		Tenant: o.Tenant, Name: x.Name, Type: x.Type, Durable: x.Durable, AutoDelete: x.AutoDelete, Internal: x.Internal,
		Arguments: ops.DecodeArguments(x.Arguments), Unroutable: o.Unroutable(x.Name), Warnings: o.broker.Metadata.ExchangeWarnings(x),
	}
}

// Exchanges lists the exchanges that the principal may describe.
func (o *Operator) Exchanges() []apitypes.Exchange {
	list := []apitypes.Exchange{}
	for x := range o.broker.Metadata.Exchanges(o.Tenant) {
		if o.Authorize(access.Describe, access.Exchange, x.Name) == nil {
			list = append(list, o.describeExchange(x))
		}
	}
	return list
}

// ExchangeUse says how an exchange is used.
type ExchangeUse struct {
	IsSNSTopic bool
	// Bindings counts the bindings that start at the exchange.
	Bindings int
	// In and Out count the messages that this node has routed since it started.
	In, Out int64
}

// ExchangeUse returns how an exchange is used. It is zero for a missing exchange, or one that the principal may not describe.
func (o *Operator) ExchangeUse(name string) (u ExchangeUse) {
	x := o.broker.Metadata.Exchange(o.Tenant, name)
	if x == nil || o.Authorize(access.Describe, access.Exchange, name) != nil {
		return u
	}
	u.IsSNSTopic, u.Bindings = o.broker.SNS.Topic(o.Tenant, name) != nil, o.broker.Metadata.CountBindings(x)
	if s := o.node.AMQP(); s != nil {
		c := s.ExchangeCounts(o.Tenant, name)
		u.In, u.Out = c.In, c.Out
	}
	return u
}

// exchange checks a permission on an exchange, and describes the exchange.
func (o *Operator) exchange(need access.Action, name string) (apitypes.Exchange, error) {
	if err := o.Authorize(need, access.Exchange, name); err != nil {
		return apitypes.Exchange{}, err
	}
	x := o.broker.Metadata.Exchange(o.Tenant, name)
	if x == nil {
		return apitypes.Exchange{}, ops.Errorf(ops.NotFound, "no exchange '%s' in vhost '%s'", name, o.Tenant)
	}
	return o.describeExchange(x), nil
}

// Exchange describes an exchange. The default exchange has the names "" and amq.default.
func (o *Operator) Exchange(ctx context.Context, name string) (apitypes.Exchange, error) {
	if name == access.DefaultExchange && o.broker.Metadata.Exchange(o.Tenant, name) == nil {
		name = ""
	}
	d, err := o.exchange(access.Describe, name)
	x := o.broker.Metadata.Exchange(o.Tenant, name)
	if err != nil || x == nil || name == "" {
		return d, err
	}
	bindings, err := broker.AwaitValueContext(ctx, func(done func(iter.Seq[metadata.Binding], error)) {
		o.broker.Metadata.BindingsFrom(o.Tenant, name, func(all iter.Seq[metadata.Binding]) { done(all, nil) })
	})
	if err != nil {
		return d, err
	}
	for b := range bindings {
		for _, w := range o.broker.Metadata.BindingWarnings(x, b.Arguments) {
			d.Warnings = append(d.Warnings, "in the binding to '"+b.Destination+"', "+w)
		}
	}
	return d, nil
}

// DeclareExchange creates an exchange. If an equivalent one exists, created is false; one that
// differs is a Conflict.
func (o *Operator) DeclareExchange(
	ctx context.Context, name string, n *apitypes.NewExchange,
) (x apitypes.Exchange, created bool, err error) {
	if err := o.Authorize(access.Create, access.Exchange, name); err != nil {
		return x, false, err
	}
	spec := &metadata.ExchangeSpec{
		Tenant:     o.Tenant,
		Name:       name,
		Type:       n.Type,
		Durable:    n.Durable,
		AutoDelete: n.AutoDelete,
		Internal:   n.Internal,
	}
	if spec.Arguments, err = ops.FieldTable(n.Table, n.Arguments); err != nil {
		return x, false, err
	}
	if err := cmp.Or(o.RequireRights(spec.Needs()), ops.FromAMQP(declare.CheckExchange(o.broker, spec))); err != nil {
		return x, false, err
	}
	if created, err = ops.NewDefiner(o.broker, o.UserClient(ctx)).DeclareExchange(ctx, spec); err != nil {
		return x, false, err
	}
	x, err = o.exchange(access.Create, name)
	return x, created, err
}

// DeleteExchange deletes an exchange with its bindings.
func (o *Operator) DeleteExchange(ctx context.Context, name string, ifUnused bool) error {
	if _, err := o.exchange(access.Delete, name); err != nil {
		return err
	}
	if err := declare.CheckExchangeDeletion(o.Tenant, name); err != nil {
		return ops.FromAMQP(err)
	}
	return broker.AwaitContext(ctx, func(done func(error)) {
		o.broker.Metadata.DeleteExchange(o.UserClient(ctx), o.Tenant, name, ifUnused, done)
	})
}

// Bindings lists the bindings of the exchange named source or, if source is "", of all exchanges
// that the principal may describe.
func (o *Operator) Bindings(ctx context.Context, source string) ([]apitypes.Binding, error) {
	bindings, err := broker.AwaitValueContext(ctx, func(done func(iter.Seq[metadata.Binding], error)) {
		answer := func(all iter.Seq[metadata.Binding]) { done(all, nil) }
		if source == "" {
			o.broker.Metadata.Bindings(o.Tenant, answer)
			return
		}
		o.broker.Metadata.BindingsFrom(o.Tenant, source, answer)
	})
	if err != nil {
		return nil, err
	}
	list := []apitypes.Binding{}
	for x := range bindings {
		if o.Authorize(access.Describe, access.Exchange, x.Source) != nil {
			continue
		}
		b := apitypes.Binding{
			Source:          x.Source,
			Destination:     x.Destination,
			DestinationType: toQueue,
			Key:             x.Key,
			Arguments:       ops.DecodeArguments(x.Arguments),
		}
		b.Table = x.Arguments // Unbind needs the exact types, which Arguments has lost
		if x.ToExchange {
			b.DestinationType = toExchange
		}
		list = append(list, b)
	}
	return list, nil
}

// Bind adds a binding; an existing one is not an error. As in AMQP, the principal must be allowed
// to read from the source and to write to the destination.
func (o *Operator) Bind(ctx context.Context, b *apitypes.Binding) error {
	return o.changeBinding(ctx, b, func(client shard.Client, x *metadata.Binding, done func(error)) {
		o.broker.Metadata.Bind(client, x, 0, done)
	})
}

// Unbind removes a binding; a missing one is not an error. It needs the same permissions as Bind.
func (o *Operator) Unbind(ctx context.Context, b *apitypes.Binding) error {
	return o.changeBinding(ctx, b, func(client shard.Client, x *metadata.Binding, done func(error)) {
		o.broker.Unbind(client, x, nil, done)
	})
}

func (o *Operator) changeBinding(
	ctx context.Context, b *apitypes.Binding, change func(shard.Client, *metadata.Binding, func(error)),
) error {
	destination := access.Topic
	switch b.DestinationType {
	case toQueue, "":
	case toExchange:
		destination = access.Exchange
	default:
		return ops.Errorf(ops.Invalid, "destinationType is %s or %s", toQueue, toExchange)
	}
	arguments, err := ops.FieldTable(b.Table, b.Arguments)
	x := &metadata.Binding{
		Tenant:      o.Tenant,
		Source:      b.Source,
		Destination: b.Destination,
		ToExchange:  destination == access.Exchange,
		Key:         b.Key,
		Arguments:   arguments,
	}
	if err = cmp.Or(o.RequireRights(x.Needs()), err); err != nil {
		return err
	}
	if o.ViaManagement() || o.RequireAdministrator() != nil {
		if err := declare.CheckBinding(o.broker, &o.Who, x); err != nil {
			return ops.FromAMQP(err)
		}
	}
	return broker.AwaitContext(ctx, func(done func(error)) { change(o.UserClient(ctx), x, done) })
}
