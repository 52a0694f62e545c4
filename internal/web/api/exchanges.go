package api

import "github.com/polylog-mq/polylog/internal/ops/apitypes"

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

func listExchanges(c *call) ([]apitypes.Exchange, error) { return c.ops.Exchanges(), nil }

func getExchange(c *call) (apitypes.Exchange, error) { return c.ops.Exchange(c.name()) }

func putExchange(c *call, n apitypes.NewExchange) (apitypes.Exchange, error) {
	x, created, err := c.ops.DeclareExchange(c.Context(), c.name(), &n)
	c.existed = err == nil && !created
	return x, err
}

func deleteExchange(c *call) error {
	ifUnused, err := c.flag("if-unused")
	if err != nil {
		return err
	}
	return c.ops.DeleteExchange(c.Context(), c.name(), ifUnused)
}

func listBindings(c *call) ([]apitypes.Binding, error) { return c.ops.Bindings(c.Context(), "") }

func bind(c *call, b apitypes.Binding) error {
	c.concernsBinding(&b)
	return c.ops.Bind(c.Context(), &b)
}

func unbind(c *call, b apitypes.Binding) error {
	c.concernsBinding(&b)
	return c.ops.Unbind(c.Context(), &b)
}

func (c *call) concernsBinding(b *apitypes.Binding) {
	c.concerns("binding of '%s' to exchange '%s' by '%s'", b.Destination, b.Source, b.Key)
}
