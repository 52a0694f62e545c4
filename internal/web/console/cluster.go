package console

import (
	"cmp"
	"context"
	"strings"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/cluster"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// clusterPage shows the nodes and shards, with the actions of 'polylog cluster'.
type clusterPage struct {
	apitypes.Cluster
	// Racks says why all nodes of a rack cannot stop together without an outage; "" means that they can.
	// MayMove is set if some node could take a replica.
	Racks   map[string]string
	MayMove bool
}

func clusterView(q *request) (*view, error) {
	c, err := cluster.For(q.ops).Cluster()
	if err != nil {
		return nil, err
	}
	status, racks := q.c.node.Members().Status(), map[string][]record.NodeID{}
	p := &clusterPage{c, map[string]string{}, status.DataNodes() > member.Replicas}
	for i := range c.Nodes {
		if n := &c.Nodes[i]; n.Rack != "" {
			racks[n.Rack] = append(racks[n.Rack], record.NodeID(n.ID))
		}
	}
	for rack, ids := range racks {
		p.Racks[rack] = status.SafeToStop(ids...)
	}
	return &view{page: "cluster", Title: "Cluster", Data: p}, nil
}

func inviteNode(q *request) (*view, error) {
	asked := apitypes.Invite{Listen: strings.TrimSpace(q.PostFormValue("listen")), Advertise: strings.TrimSpace(q.PostFormValue("advertise"))}
	invitation, err := cluster.For(q.ops).Invite(q.Context(), asked)
	if err != nil {
		return nil, err
	}
	return &view{page: "secret", Title: "Invitation", Data: secretPage{
		Advice: "It admits one node within an hour. Run this command on the new machine, with an empty data folder.",
		Secret: "polylog serve --cluster-join " + invitation.Token, Back: "cluster",
	}}, nil
}

// onNode returns the handler of an action on the node that the form names. The outcome is a format
// for the node's id.
func onNode(act func(*cluster.Operator, context.Context, record.NodeID) error, outcome string) func(*request) (*view, error) {
	return func(q *request) (*view, error) {
		id, err := cluster.ParseNodeID(q.PostFormValue("name"))
		if err == nil {
			err = act(cluster.For(q.ops), q.Context(), id)
		}
		if err != nil {
			return nil, err
		}
		return q.done("cluster", nil, outcome, id)
	}
}

// forOne adapts an action on several nodes to onNode.
func forOne(
	act func(*cluster.Operator, context.Context, ...record.NodeID) error,
) func(*cluster.Operator, context.Context, record.NodeID) error {
	return func(o *cluster.Operator, ctx context.Context, id record.NodeID) error { return act(o, ctx, id) }
}

var (
	drainNode  = onNode((*cluster.Operator).DrainNode, "Node %d leads nothing until it is restarted.")
	retireNode = onNode(forOne((*cluster.Operator).RetireNodes), "Node %d leaves the cluster as soon as it holds no data.")
	keepNode   = onNode(forOne((*cluster.Operator).CancelRetirement), "Node %d stays.")
)

func moveShard(q *request) (*view, error) {
	id, errShard := cluster.ParseShardID(q.PostFormValue("name"))
	from, errFrom := cluster.ParseNodeID(q.PostFormValue("from"))
	to, errTo := cluster.ParseNodeID(q.PostFormValue("to"))
	if err := cmp.Or(errShard, errFrom, errTo); err != nil {
		return nil, err
	}
	if err := cluster.For(q.ops).MoveShard(q.Context(), id, apitypes.NewMove{From: uint64(from), To: uint64(to)}); err != nil {
		return nil, err
	}
	return q.done("cluster", nil, "Shard %d is moving from node %d to node %d.", id, from, to)
}

func finishUpgrade(q *request) (*view, error) {
	c, err := cluster.For(q.ops).FinishUpgrade(q.Context())
	if err != nil {
		return nil, err
	}
	return q.done("cluster", nil, "The upgrade is final: feature level %d.", c.Level)
}

func resetClock(q *request) (*view, error) {
	if _, err := cluster.For(q.ops).ResetClock(q.Context()); err != nil {
		return nil, err
	}
	return q.done("cluster", nil, "Log time follows the clock.")
}
