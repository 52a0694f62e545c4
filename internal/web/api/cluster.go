package api

import (
	"context"
	"encoding/json"
	"errors"
	"strconv"
	"time"

	"github.com/google/uuid"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/cluster/membership"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// drainTime bounds how long other nodes may take to assume a drained node's leaderships.
const drainTime = 30 * time.Second

// getCluster responds with the cluster's nodes and the placement of its shards.
func (d definitions) getCluster(c *call) (any, error) { return d.describeCluster(c.b), nil }

func (d definitions) describeCluster(b *broker.Broker) apitypes.Cluster {
	status := d.node.Members().Status()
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
func (d definitions) invite(c *call) (any, error) {
	var asked apitypes.Invite
	if err := json.NewDecoder(c.Body).Decode(&asked); err != nil {
		return nil, wrong("the request is not valid JSON: %v", err)
	}
	token, err := d.node.Members().Invite(c.Context(), membership.Addresses{Listen: asked.Listen, Advertise: asked.Advertise})
	switch {
	case errors.Is(err, membership.ErrNoAddress):
		return nil, wrong("%v; give an address of this machine that the other nodes can reach, such as --listen 10.0.0.1:7633", err)
	case errors.Is(err, membership.ErrNoAdvertise):
		return nil, wrong("%v; name that one too, such as --advertise 10.0.0.1:7633", err)
	case errors.Is(err, membership.ErrListen):
		return nil, ops.Errorf(ops.Conflict, "%w", err)
	case err != nil:
		return nil, err
	}
	return apitypes.Invitation{Token: token.String()}, nil
}

// finishUpgrade makes an upgrade final, and answers like getCluster.
func (d definitions) finishUpgrade(c *call) (any, error) {
	if err := d.node.Members().FinishUpgrade(c.Context()); err != nil {
		return nil, err
	}
	return d.getCluster(c)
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
func (d definitions) drain(c *call) (any, error) {
	id, err := nodeOf(c)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(c.Context(), drainTime)
	defer cancel()
	return nil, d.node.Members().DrainNode(ctx, id)
}

func (d definitions) safeToStop(c *call) (any, error) {
	id, err := nodeOf(c)
	if err != nil {
		return nil, err
	}
	why := d.node.Members().SafeToStop(id)
	return apitypes.SafeToStop{Safe: why == "", Why: why}, nil
}
