package api

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/cluster"
	"github.com/polylog-mq/polylog/internal/protocol/listen"
)

const (
	// clusterRoute answers at any time while the server starts.
	clusterRoute = "GET /v1/cluster"
	// startingTime is how long a request for clusterRoute waits for a normal start to finish.
	startingTime = 2 * time.Second
)

// whileStarting answers clusterRoute while the server is waiting for other nodes, and otherwise
// calls the next handler. Users cannot be checked before the metadata is current, so until then only
// trusted clients get the details.
func whileStarting(n ops.Node, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), startingTime)
		defer cancel()
		if n.Await(ctx) == nil || n.State() != ops.Starting || !n.Trusts(listen.Caller(r)) && knowsUsers(n, r) {
			next.ServeHTTP(w, r)
			return
		}
		if !n.Trusts(listen.Caller(r)) {
			fail(w, ops.Errorf(ops.Unavailable, "%w",
				errors.New(cmp.Or(upgradeWaitsFor(n), "the server is starting; its log says what it waits for"))))
			return
		}
		answer := apitypes.Cluster{Why: n.WaitsFor(), Nodes: []apitypes.ClusterNode{}, Shards: []apitypes.ClusterShard{}}
		if n.Broker() != nil {
			answer = cluster.DescribeCluster(n)
			if answer.Why == "" {
				answer.Why = "this node is catching up"
			}
		}
		answer.Health, answer.Unavailable = apitypes.ClusterStarting, false
		writeJSON(w, http.StatusOK, answer)
	})
}

// upgradeWaitsFor returns the one reason for a slow start that any client may learn, as it does from Node.Await.
func upgradeWaitsFor(n ops.Node) string {
	if n.Broker() == nil {
		return ""
	}
	return n.WaitsFor()
}
