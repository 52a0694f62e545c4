package api

import (
	"iter"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func exchangeRoutes() []endpoint {
	return []endpoint{
		withResult("GET /v1/exchanges", "List exchanges", listExchanges),
		withResult("GET /v1/exchanges/{name}", "Describe an exchange", getExchange),
		withBodyAndResult("PUT /v1/exchanges/{name}", "Declare an exchange", putExchange),
		plain("DELETE /v1/exchanges/{name}", "Delete an exchange", deleteExchange, flagParam("if-unused", "Fail if the exchange has bindings.")),
		withResult("GET /v1/bindings", "List bindings", listBindings),
		withBody("POST /v1/bindings", "Create a binding", bind),
		withBody("POST /v1/bindings/remove", "Delete a binding", unbind),
	}
}

func (c *call) describeExchange(x *metadata.Exchange) apitypes.Exchange {
	return apitypes.Exchange{
		Tenant: c.tenant, Name: x.Name, Type: x.Type, Durable: x.Durable, AutoDelete: x.AutoDelete, Internal: x.Internal,
		Arguments: decode(x.Arguments),
	}
}

func listExchanges(c *call) ([]apitypes.Exchange, error) {
	list := []apitypes.Exchange{}
	for x := range c.b.Metadata.Exchanges(c.tenant) {
		list = append(list, c.describeExchange(x))
	}
	return list, nil
}

func getExchange(c *call) (apitypes.Exchange, error) {
	x := c.b.Metadata.Exchange(c.tenant, c.name())
	if x == nil {
		return apitypes.Exchange{}, missing("exchange", c.name(), c.tenant)
	}
	return c.describeExchange(x), nil
}

func putExchange(c *call, n apitypes.NewExchange) (apitypes.Exchange, error) {
	args, err := encode(n.Arguments)
	if err != nil {
		return apitypes.Exchange{}, err
	}
	spec := &metadata.ExchangeSpec{
		Tenant: c.tenant, Name: c.name(), Type: n.Type, Durable: n.Durable, AutoDelete: n.AutoDelete, Internal: n.Internal, Arguments: args,
	}
	created, err := broker.AwaitValueContext(c.Context(), func(done func(bool, error)) { c.b.Metadata.DeclareExchange(spec, done) })
	if err != nil {
		return apitypes.Exchange{}, err
	}
	c.existed = !created
	return getExchange(c)
}

func deleteExchange(c *call) error {
	if c.b.Metadata.Exchange(c.tenant, c.name()) == nil {
		return missing("exchange", c.name(), c.tenant)
	}
	ifUnused, err := c.flag("if-unused")
	if err != nil {
		return err
	}
	return broker.AwaitContext(c.Context(), func(done func(error)) { c.b.Metadata.DeleteExchange(c.tenant, c.name(), ifUnused, done) })
}

// The two kinds of destination.
const (
	toQueue    = "queue"
	toExchange = "exchange"
)

func listBindings(c *call) ([]apitypes.Binding, error) {
	bindings, err := broker.AwaitValueContext(c.Context(), func(done func(iter.Seq[metadata.Binding], error)) {
		c.b.Metadata.Bindings(c.tenant, func(all iter.Seq[metadata.Binding]) { done(all, nil) })
	})
	if err != nil {
		return nil, err
	}
	list := []apitypes.Binding{}
	for x := range bindings {
		b := apitypes.Binding{Source: x.Source, Destination: x.Destination, DestinationType: toQueue, Key: x.Key, Arguments: decode(x.Arguments)}
		if x.ToExchange {
			b.DestinationType = toExchange
		}
		list = append(list, b)
	}
	return list, nil
}

// binding converts the binding in a request's body.
func (c *call) binding(b apitypes.Binding) (*metadata.Binding, error) {
	if b.DestinationType != toQueue && b.DestinationType != toExchange && b.DestinationType != "" {
		return nil, wrong("destinationType is %s or %s", toQueue, toExchange)
	}
	args, err := encode(b.Arguments)
	return &metadata.Binding{
		Tenant: c.tenant, Source: b.Source, Destination: b.Destination, ToExchange: b.DestinationType == toExchange,
		Key: b.Key, Arguments: args,
	}, err
}

func (c *call) changeBinding(b apitypes.Binding, change func(*metadata.Binding, *queues.Session, func(error))) error {
	x, err := c.binding(b)
	if err != nil {
		return err
	}
	c.concerns("binding of '%s' to exchange '%s' by '%s'", x.Destination, x.Source, x.Key)
	return broker.AwaitContext(c.Context(), func(done func(error)) { change(x, nil, done) })
}

func bind(c *call, b apitypes.Binding) error { return c.changeBinding(b, c.b.Bind) }

func unbind(c *call, b apitypes.Binding) error { return c.changeBinding(b, c.b.Unbind) }
