package api

import (
	"cmp"
	"math"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/topics"
)

func connectionRoutes() []endpoint {
	const permission = "the tag administrator or monitoring; for the user's own connections, management or policymaker"
	return []endpoint{
		withResult("GET /v1/connections", "List the connections of all protocols and nodes", listConnections).
			mayBePartial().needsOnly(permission),
		plain("DELETE /v1/connections/{name}", "Close a connection", closeConnection,
			numberParam("node", "The connection's node, needed only if several nodes have a connection of this name."),
			textParam("reason", "The text that an AMQP client receives.")).needsOnly(permission),
		withResult("GET /v1/channels", "List the Redis channels that have subscribers", listChannels).needs(listsVisible),
	}
}

func listChannels(c *call) (apitypes.Channels, error) { return topics.For(c.ops).Channels(), nil }

func listConnections(c *call) ([]apitypes.Connection, error) {
	all, missing, err := c.ops.Connections(c.Context())
	apitypes.SetMissingNodes(c.w.Header().Set, missing.Nodes())
	return all, err
}

func closeConnection(c *call) error {
	node, err := c.number("node", 0, 1, math.MaxInt32)
	if err != nil {
		return err
	}
	_, err = c.ops.CloseConnection(c.Context(), c.name(), uint64(node), cmp.Or(c.URL.Query().Get("reason"), "closed by an operator"))
	return err
}
