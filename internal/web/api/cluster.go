package api

import (
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func clusterRoutes() []endpoint {
	return []endpoint{
		withResult(clusterRoute, "Describe the nodes and the placement of shards", getCluster),
		withBodyAndResult("POST /v1/cluster/invitations", "Create an invitation with which a node joins", invite),
		withResult("POST /v1/cluster/finish-upgrade", "Make an upgrade final", finishUpgrade),
		plain("POST /v1/cluster/nodes/{id}/drain", "Move all leaderships away from a node", drain),
		plain("POST /v1/cluster/nodes/{id}/retire", "Remove a stopped gateway permanently", retire),
		withResult("GET /v1/cluster/nodes/{id}/safe-to-stop", "Check whether a node can stop without an outage", safeToStop),
	}
}

func getCluster(c *call) (apitypes.Cluster, error) { return c.ops.Cluster() }

func invite(c *call, asked apitypes.Invite) (apitypes.Invitation, error) {
	return c.ops.Invite(c.Context(), asked)
}

func finishUpgrade(c *call) (apitypes.Cluster, error) { return c.ops.FinishUpgrade(c.Context()) }

func drain(c *call) error {
	id, err := ops.ParseNodeID(c.PathValue("id"))
	if err != nil {
		return err
	}
	return c.ops.DrainNode(c.Context(), id)
}

func retire(c *call) error {
	id, err := ops.ParseNodeID(c.PathValue("id"))
	if err != nil {
		return err
	}
	return c.ops.RetireNode(c.Context(), id)
}

func safeToStop(c *call) (apitypes.SafeToStop, error) {
	id, err := ops.ParseNodeID(c.PathValue("id"))
	if err != nil {
		return apitypes.SafeToStop{}, err
	}
	return c.ops.SafeToStop(id)
}
