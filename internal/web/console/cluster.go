package console

import (
	"strings"

	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/record"
)

// clusterPage shows the nodes and shards, with the actions of 'polylog cluster'.
type clusterPage struct {
	apitypes.Cluster
	// Stop says, by node id, whether the node can stop without an outage.
	Stop map[uint64]apitypes.SafeToStop
}

func clusterView(q *request) (*view, error) {
	c, err := q.ops.Cluster()
	if err != nil {
		return nil, err
	}
	p := &clusterPage{c, map[uint64]apitypes.SafeToStop{}}
	for _, n := range c.Nodes {
		if p.Stop[n.ID], err = q.ops.SafeToStop(record.NodeID(n.ID)); err != nil {
			return nil, err
		}
	}
	return &view{page: "cluster", Title: "Cluster", Data: p}, nil
}

func inviteNode(q *request) (*view, error) {
	asked := apitypes.Invite{Listen: strings.TrimSpace(q.PostFormValue("listen")), Advertise: strings.TrimSpace(q.PostFormValue("advertise"))}
	invitation, err := q.ops.Invite(q.Context(), asked)
	if err != nil {
		return nil, err
	}
	return &view{page: "secret", Title: "Invitation", Data: secretPage{
		Advice: "It admits one node within an hour. Run this command on the new machine, with an empty data folder.",
		Secret: "polylog serve --cluster-join " + invitation.Token, Back: "cluster",
	}}, nil
}

func drainNode(q *request) (*view, error) {
	id, err := ops.ParseNodeID(q.PostFormValue("name"))
	if err == nil {
		err = q.ops.DrainNode(q.Context(), id)
	}
	if err != nil {
		return nil, err
	}
	return q.done("cluster", nil, "Node %d leads nothing until it is restarted.", id)
}

func retireNode(q *request) (*view, error) {
	id, err := ops.ParseNodeID(q.PostFormValue("name"))
	if err == nil {
		err = q.ops.RetireNode(q.Context(), id)
	}
	if err != nil {
		return nil, err
	}
	return q.done("cluster", nil, "Gateway %d is retired.", id)
}

func finishUpgrade(q *request) (*view, error) {
	c, err := q.ops.FinishUpgrade(q.Context())
	if err != nil {
		return nil, err
	}
	return q.done("cluster", nil, "The upgrade is final: feature level %d.", c.Level)
}
