package api

import (
	"net/http"

	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/protocol/listen"
)

// recoverRoutes are answered before the node is ready, because a node that starts while a shard has no
// majority does not become so.
func recoverRoutes() []endpoint {
	routes := []endpoint{
		withResult("GET /v1/cluster/shards/{id}/recovery", "Say what the recovery of a shard without a majority would lose", planRecovery),
		withBodyAndResult("POST /v1/cluster/shards/{id}/recover", "Continue a shard without the nodes that it has permanently lost", recoverShard),
	}
	for i := range routes {
		routes[i].beforeReady = true
	}
	return routes
}

func planRecovery(c *call) (apitypes.Recovery, error) {
	id, err := ops.ParseShardID(c.PathValue("id"))
	if err != nil {
		return apitypes.Recovery{}, err
	}
	return c.ops.PlanRecovery(c.Context(), id)
}

func recoverShard(c *call, asked apitypes.Recover) (apitypes.Recovered, error) {
	id, err := ops.ParseShardID(c.PathValue("id"))
	if err != nil {
		return apitypes.Recovered{}, err
	}
	return c.ops.RecoverShard(c.Context(), id, asked)
}

// admit waits until the node serves. A route with beforeReady also admits a trusted client of a node
// that waits for its cluster; users cannot be checked before the metadata is current.
func admit(n ops.Node, rt *endpoint, r *http.Request) error {
	if rt.beforeReady && n.State() == ops.Starting && n.Broker() != nil && n.Trusts(listen.Caller(r)) {
		return nil
	}
	return n.Await(r.Context())
}
