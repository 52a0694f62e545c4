package api

import (
	"context"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/cluster"
	"github.com/polylog-mq/polylog/internal/record"
)

func clusterRoutes() []endpoint {
	return []endpoint{
		withResult(clusterRoute, "Describe the nodes and the placement of shards", getCluster).alsoBeforeReady(),
		withBodyAndResult("POST /v1/cluster/invitations", "Create an invitation with which a node joins", invite).alsoBeforeReady(),
		withResult("POST /v1/cluster/finish-upgrade", "Make an upgrade final", finishUpgrade),
		withResult("GET /v1/clock", "Describe cluster time, and the nodes and shards that differ from it", getClock),
		withResult("POST /v1/clock/reset", "Set log time back to cluster time wherever it is ahead", resetClock),
		plain("POST /v1/cluster/nodes/{id}/drain", "Move all leaderships away from a node", drainNode),
		plain("POST /v1/cluster/nodes/{id}/retire", "Begin to empty a node, or several (4,5), and then remove them permanently", onNodes((*cluster.Operator).RetireNodes)).alsoBeforeReady(),
		plain("DELETE /v1/cluster/nodes/{id}/retire", "Let a retiring node stay, or several (4,5)", onNodes((*cluster.Operator).CancelRetirement)),
		withResult("GET /v1/cluster/nodes/{id}/safe-to-stop", "Check whether a node can stop without an outage", safeToStop),
		withResult("GET /v1/cluster/racks/{name}/safe-to-stop", "Check whether all nodes of a rack can stop together without an outage", safeToStopRack),
		withBody("POST /v1/cluster/shards/{id}/move", "Begin to move a shard's replica to another node", moveShard),
	}
}

func getCluster(c *call) (apitypes.Cluster, error) { return cluster.For(c.ops).Cluster() }

func invite(c *call, asked apitypes.Invite) (apitypes.Invitation, error) {
	return cluster.For(c.ops).Invite(c.Context(), asked)
}

func finishUpgrade(c *call) (apitypes.Cluster, error) {
	return cluster.For(c.ops).FinishUpgrade(c.Context())
}

func getClock(c *call) (apitypes.Clock, error) { return cluster.For(c.ops).Clock() }

func resetClock(c *call) (apitypes.Clock, error) { return cluster.For(c.ops).ResetClock(c.Context()) }

func drainNode(c *call) error {
	id, err := cluster.ParseNodeID(c.PathValue("id"))
	if err != nil {
		return err
	}
	return cluster.For(c.ops).DrainNode(c.Context(), id)
}

// onNodes returns the handler of an action on the nodes that the path names, separated by commas.
func onNodes(act func(*cluster.Operator, context.Context, ...record.NodeID) error) func(*call) error {
	return func(c *call) error {
		var ids []record.NodeID
		for text := range strings.SplitSeq(c.PathValue("id"), ",") {
			id, err := cluster.ParseNodeID(text)
			if err != nil {
				return err
			}
			ids = append(ids, id)
		}
		slices.Sort(ids)
		return act(cluster.For(c.ops), c.Context(), slices.Compact(ids)...)
	}
}

func moveShard(c *call, move apitypes.NewMove) error {
	id, err := cluster.ParseShardID(c.PathValue("id"))
	if err != nil {
		return err
	}
	return cluster.For(c.ops).MoveShard(c.Context(), id, move)
}

func safeToStopRack(c *call) (apitypes.SafeToStop, error) {
	return cluster.For(c.ops).SafeToStopRack(c.name())
}

func safeToStop(c *call) (apitypes.SafeToStop, error) {
	id, err := cluster.ParseNodeID(c.PathValue("id"))
	if err != nil {
		return apitypes.SafeToStop{}, err
	}
	return cluster.For(c.ops).SafeToStop(id)
}
