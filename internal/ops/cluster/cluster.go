package cluster

import (
	"context"
	"errors"
	"math"
	"strconv"
	"time"

	"github.com/google/uuid"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/cluster/fitness"
	"github.com/polylog-mq/polylog/internal/cluster/membership"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// drainTime bounds how long other nodes may take to assume a drained node's leaderships.
const drainTime = 30 * time.Second

// Cluster describes the nodes and the placement of shards, as this node sees them.
func (o *Operator) Cluster() (apitypes.Cluster, error) {
	if err := o.RequireAdministrator(); err != nil {
		return apitypes.Cluster{}, err
	}
	return DescribeCluster(o.node), nil
}

// DescribeCluster is Operator.Cluster without the permission check, for a node that is still
// starting. The node must have a Broker.
func DescribeCluster(node ops.Node) apitypes.Cluster {
	b, status := node.Broker(), node.Members().Status()
	answer := apitypes.Cluster{
		ID: uuid.UUID(b.ClusterID()).String(), Node: uint64(b.NodeID()), Leader: uint64(b.Metadata.Controller()),
		Level: b.FeatureLevel(), HighestLevel: member.HighestLevel, Nodes: []apitypes.ClusterNode{}, Shards: []apitypes.ClusterShard{},
	}
	answer.Health, answer.Why = status.Health()
	answer.Unavailable, answer.Warning = status.Unavailable(), status.Warning()
	if c := DescribeClock(node); c.Status != apitypes.StatusOK {
		answer.Clock = &c
	}
	answer.Moves, answer.Settled = DescribeMoves(&status), status.Settled
	for i := range status.Nodes {
		n := &status.Nodes[i]
		why := status.SafeToStop(n.ID)
		answer.Nodes = append(answer.Nodes, apitypes.ClusterNode{
			ID: uint64(n.ID), Address: n.Peers, Rack: n.Rack, Gateway: n.Gateway, Alive: n.Reachable(), State: string(n.State), Version: n.Version,
			Leads: n.Leads, Keeps: n.Keeps, Replaces: uint64(n.Replaces), DiskStalled: n.Stalled,
			Retiring: n.Retiring, DiskUsed: n.DiskUsed, DiskTotal: n.DiskTotal, DiskWriteTime: n.WriteTime.Microseconds(),
			DiskSlow: n.Verdict.Has(fitness.SlowDisk), Unfit: n.Verdict.Names(),
			SafeToStop: &apitypes.SafeToStop{Safe: why == "", Why: why}, Advice: status.NodeAdvice(n),
		})
	}
	for i := range status.Shards {
		s := &status.Shards[i]
		answer.Shards = append(answer.Shards, apitypes.ClusterShard{
			ID: uint32(s.ID), Leader: uint64(s.Leader), Voters: nodeNumbers(s.Voters), Learners: nodeNumbers(s.Learners), Behind: s.Behind,
			Lagging: nodeNumbers(s.Lagging), Preferred: uint64(s.Preferred), Bytes: s.Bytes, Unavailable: s.Unavailable,
			Advice: status.ShardAdvice(s), Load: describeLoad(s),
		})
	}
	return answer
}

// describeLoad returns a shard's load, nil if it is not known.
func describeLoad(s *membership.ShardStatus) *apitypes.ShardLoad {
	if !s.Load.Known {
		return nil
	}
	load := &apitypes.ShardLoad{
		Written:  s.Load.Written,
		Read:     s.Load.Read,
		Commands: uint64(math.Round(s.Load.Commands)),
		Complete: s.Load.Complete,
	}
	for _, p := range s.Busiest {
		load.Busiest = append(load.Busiest, apitypes.PartitionLoad{
			Tenant:    shard.TenantKey(p.Tenant),
			Topic:     p.Topic,
			Partition: p.Partition,
			Bytes:     p.Bytes,
		})
	}
	return load
}

func nodeNumbers(nodes []record.NodeID) []uint64 {
	list := make([]uint64, len(nodes))
	for i, n := range nodes {
		list[i] = uint64(n)
	}
	return list
}

// Invite creates an invitation with which one node can join the cluster.
func (o *Operator) Invite(ctx context.Context, asked apitypes.Invite) (apitypes.Invitation, error) {
	if err := o.RequireAdministrator(); err != nil {
		return apitypes.Invitation{}, err
	}
	token, err := o.node.Members().Invite(ctx, membership.Addresses{Listen: asked.Listen, Advertise: asked.Advertise})
	switch {
	case errors.Is(err, membership.ErrNoAddress):
		return apitypes.Invitation{}, ops.Errorf(ops.Invalid, "%w; give an address of this machine that the other nodes can reach, such as --listen 10.0.0.1:7633", err)
	case errors.Is(err, membership.ErrNoAdvertise):
		return apitypes.Invitation{}, ops.Errorf(ops.Invalid, "%w; name that one too, such as --advertise 10.0.0.1:7633", err)
	case errors.Is(err, membership.ErrListen):
		return apitypes.Invitation{}, ops.Errorf(ops.Conflict, "%w", err)
	case err != nil:
		return apitypes.Invitation{}, err
	}
	return apitypes.Invitation{Token: token.String()}, nil
}

// FinishUpgrade makes an upgrade final, and describes the cluster afterwards.
func (o *Operator) FinishUpgrade(ctx context.Context) (apitypes.Cluster, error) {
	if err := o.RequireAdministrator(); err != nil {
		return apitypes.Cluster{}, err
	}
	if err := o.node.Members().FinishUpgrade(ctx); err != nil {
		return apitypes.Cluster{}, err
	}
	return DescribeCluster(o.node), nil
}

// ParseNodeID parses a node's id. Its error is Invalid.
func ParseNodeID(text string) (record.NodeID, error) {
	id, err := strconv.ParseUint(text, 10, 31)
	if err != nil || id == 0 {
		return 0, ops.Errorf(ops.Invalid, "%q is not a node id", text)
	}
	return record.NodeID(id), nil
}

// DrainNode moves all leaderships away from a node until that node restarts.
func (o *Operator) DrainNode(ctx context.Context, id record.NodeID) error {
	if err := o.RequireAdministrator(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, drainTime)
	defer cancel()
	return o.node.Members().DrainNode(ctx, id)
}

// SafeToStop reports whether a node can stop without an outage.
func (o *Operator) SafeToStop(id record.NodeID) (apitypes.SafeToStop, error) {
	if err := o.RequireAdministrator(); err != nil {
		return apitypes.SafeToStop{}, err
	}
	why := o.node.Members().SafeToStop(id)
	return apitypes.SafeToStop{Safe: why == "", Why: why}, nil
}

// SafeToStopRack reports whether all nodes of a rack can stop together without an outage.
func (o *Operator) SafeToStopRack(rack string) (apitypes.SafeToStop, error) {
	if err := o.RequireAdministrator(); err != nil {
		return apitypes.SafeToStop{}, err
	}
	why, err := o.node.Members().SafeToStopRack(rack)
	return apitypes.SafeToStop{Safe: why == "" && err == nil, Why: why}, err
}
