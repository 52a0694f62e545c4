package api

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/google/uuid"

	"github.com/polylog-mq/polylog/internal/cluster/membership"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// drainTime bounds how long other nodes may take to assume a drained node's leaderships.
const drainTime = 30 * time.Second

func clusterRoutes() []endpoint {
	return []endpoint{
		withResult(clusterRoute, "Describe the nodes and the placement of shards", getCluster),
		withBodyAndResult("POST /v1/cluster/invitations", "Create an invitation with which a node joins", invite),
		withResult("POST /v1/cluster/finish-upgrade", "Make an upgrade final", finishUpgrade),
		plain("POST /v1/cluster/nodes/{id}/drain", "Move all leaderships away from a node", drain),
		withResult("GET /v1/cluster/nodes/{id}/safe-to-stop", "Check whether a node can stop without an outage", safeToStop),
	}
}

// getCluster responds with the cluster's nodes and the placement of its shards.
func getCluster(c *call) (apitypes.Cluster, error) { return describeCluster(c.node), nil }

func describeCluster(node ops.Node) apitypes.Cluster {
	b, status := node.Broker(), node.Members().Status()
	answer := apitypes.Cluster{
		ID: uuid.UUID(b.ClusterID()).String(), Node: uint64(b.NodeID()), Leader: uint64(b.Metadata.Controller()),
		Level: b.FeatureLevel(), HighestLevel: member.HighestLevel, Nodes: []apitypes.ClusterNode{}, Shards: []apitypes.ClusterShard{},
	}
	answer.Health, answer.Why = status.Health()
	answer.Unavailable, answer.Warning = status.Unavailable(), status.Warning()
	for i := range status.Nodes {
		n := &status.Nodes[i]
		answer.Nodes = append(answer.Nodes, apitypes.ClusterNode{
			ID: uint64(n.ID), Address: n.Peers, Rack: n.Rack, Alive: n.Reachable(), State: string(n.State), Version: n.Version,
			Leads: n.Leads, Keeps: n.Keeps, Replaces: uint64(n.Replaces), DiskStalled: n.Stalled,
		})
	}
	for i := range status.Shards {
		s := &status.Shards[i]
		answer.Shards = append(answer.Shards, apitypes.ClusterShard{
			ID: uint32(s.ID), Leader: uint64(s.Leader), Voters: numbers(s.Voters), Learners: numbers(s.Learners), Behind: s.Behind,
			Lagging: numbers(s.Lagging),
		})
	}
	return answer
}

func numbers(nodes []record.NodeID) []uint64 {
	list := make([]uint64, len(nodes))
	for i, n := range nodes {
		list[i] = uint64(n)
	}
	return list
}

// invite creates an invitation with which a node can join the cluster.
func invite(c *call, asked apitypes.Invite) (apitypes.Invitation, error) {
	token, err := c.node.Members().Invite(c.Context(), membership.Addresses{Listen: asked.Listen, Advertise: asked.Advertise})
	switch {
	case errors.Is(err, membership.ErrNoAddress):
		return apitypes.Invitation{}, wrong("%v; give an address of this machine that the other nodes can reach, such as --listen 10.0.0.1:7633", err)
	case errors.Is(err, membership.ErrNoAdvertise):
		return apitypes.Invitation{}, wrong("%v; name that one too, such as --advertise 10.0.0.1:7633", err)
	case errors.Is(err, membership.ErrListen):
		return apitypes.Invitation{}, ops.Errorf(ops.Conflict, "%w", err)
	case err != nil:
		return apitypes.Invitation{}, err
	}
	return apitypes.Invitation{Token: token.String()}, nil
}

// finishUpgrade makes an upgrade final, and answers like getCluster.
func finishUpgrade(c *call) (apitypes.Cluster, error) {
	if err := c.node.Members().FinishUpgrade(c.Context()); err != nil {
		return apitypes.Cluster{}, err
	}
	return getCluster(c)
}

// nodeOf reads the id of a node in a path.
func nodeOf(c *call) (record.NodeID, error) {
	id, err := strconv.ParseUint(c.PathValue("id"), 10, 31)
	if err != nil || id == 0 {
		return 0, wrong("%q is not a node id", c.PathValue("id"))
	}
	return record.NodeID(id), nil
}

// drain moves all leaderships away from a node.
func drain(c *call) error {
	id, err := nodeOf(c)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(c.Context(), drainTime)
	defer cancel()
	return c.node.Members().DrainNode(ctx, id)
}

func safeToStop(c *call) (apitypes.SafeToStop, error) {
	id, err := nodeOf(c)
	if err != nil {
		return apitypes.SafeToStop{}, err
	}
	why := c.node.Members().SafeToStop(id)
	return apitypes.SafeToStop{Safe: why == "", Why: why}, nil
}
