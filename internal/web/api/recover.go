package api

import (
	"context"
	"net/http"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/cluster"
	"github.com/polylog-mq/polylog/internal/protocol/listen"
	"github.com/polylog-mq/polylog/internal/record"
)

// recoverRoutes are answered before the node is ready, because a node that starts while a shard has no
// majority does not become so.
func recoverRoutes() []endpoint {
	return []endpoint{
		withResult("GET /v1/cluster/shards/{id}/recovery", "Say what the recovery of a shard without a majority would lose", planRecovery).alsoBeforeReady(),
		withBodyAndResult("POST /v1/cluster/shards/{id}/recover", "Continue a shard without the nodes that it has permanently lost", recoverShard).alsoBeforeReady(),
	}
}

func planRecovery(c *call) (apitypes.Recovery, error) {
	id, err := cluster.ParseShardID(c.PathValue("id"))
	if err != nil {
		return apitypes.Recovery{}, err
	}
	return cluster.For(c.ops).PlanRecovery(c.Context(), id)
}

func recoverShard(c *call, asked apitypes.Recover) (apitypes.Recovered, error) {
	id, err := cluster.ParseShardID(c.PathValue("id"))
	if err != nil {
		return apitypes.Recovered{}, err
	}
	return cluster.For(c.ops).RecoverShard(c.Context(), id, asked)
}

// admit waits until the node serves. A route with beforeReady is also open at a node that waits for its cluster.
func admit(n ops.Node, rt *endpoint, r *http.Request) error {
	if rt.beforeReady && n.State() == ops.Starting && n.Broker() != nil && (n.Trusts(listen.Caller(r)) || knowsUsers(n, r)) {
		return nil
	}
	return n.Await(r.Context())
}

// knowsUsers reports whether a starting node can check logins, for which its metadata must be current.
func knowsUsers(n ops.Node, r *http.Request) bool {
	b := n.Broker()
	if b == nil || !b.Metadata.Members().Founded() {
		return false
	}
	ctx, cancel := context.WithTimeout(r.Context(), startingTime)
	defer cancel()
	return broker.AwaitContext(ctx, func(done func(error)) { b.ReadBarrier(record.MetadataShard, done) }) == nil
}
