package api

import (
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/routing"
)

func exchangeRoutes() []endpoint {
	return []endpoint{
		withResult("GET /v1/exchanges", "List exchanges", listExchanges).needs(listsVisible),
		withResult("GET /v1/exchanges/{name}", "Describe an exchange", getExchange).needs("describe on the exchange"),
		withBodyAndResult("PUT /v1/exchanges/{name}", "Declare an exchange", putExchange).
			needs("create on the exchange; for an alternate exchange, read on the exchange and write on the alternate"),
		plain("DELETE /v1/exchanges/{name}", "Delete an exchange", deleteExchange, flagParam("if-unused", "Fail if the exchange has bindings.")).
			needs("delete on the exchange"),
		withResult("GET /v1/bindings", "List bindings", listBindings).needs("any right on a binding's source for it to be listed"),
		withBody("POST /v1/bindings", "Create a binding", bind).needs("read on the source and write on the destination"),
		withBody("POST /v1/bindings/remove", "Delete a binding", unbind).needs("read on the source and write on the destination"),
	}
}

func listExchanges(c *call) ([]apitypes.Exchange, error) { return routing.For(c.ops).Exchanges(), nil }

func getExchange(c *call) (apitypes.Exchange, error) {
	return routing.For(c.ops).Exchange(c.Context(), c.name())
}

func putExchange(c *call, n apitypes.NewExchange) (apitypes.Exchange, error) {
	x, created, err := routing.For(c.ops).DeclareExchange(c.Context(), c.name(), &n)
	c.existed = err == nil && !created
	return x, err
}

func deleteExchange(c *call) error {
	ifUnused, err := c.flag("if-unused")
	if err != nil {
		return err
	}
	return routing.For(c.ops).DeleteExchange(c.Context(), c.name(), ifUnused)
}

func listBindings(c *call) ([]apitypes.Binding, error) {
	return routing.For(c.ops).Bindings(c.Context(), "")
}

func bind(c *call, b apitypes.Binding) error {
	c.concernsBinding(&b)
	return routing.For(c.ops).Bind(c.Context(), &b)
}

func unbind(c *call, b apitypes.Binding) error {
	c.concernsBinding(&b)
	return routing.For(c.ops).Unbind(c.Context(), &b)
}

func (c *call) concernsBinding(b *apitypes.Binding) {
	c.concerns("binding of '%s' to exchange '%s' by '%s'", b.Destination, b.Source, b.Key)
}
