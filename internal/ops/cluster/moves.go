package cluster

import (
	"context"
	"strconv"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/cluster/membership"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// DescribeMoves returns the moves of a status in the form of the API.
func DescribeMoves(s *membership.Status) []apitypes.ClusterMove {
	all := []apitypes.ClusterMove{}
	for _, m := range s.Moves {
		move := apitypes.ClusterMove{
			Shard: uint32(m.Shard), From: uint64(m.From), To: uint64(m.To), Reason: m.Reason.String(), CopiedBytes: m.Copied, Bytes: m.Bytes,
		}
		switch m.Blocked {
		case "":
			move.State = apitypes.MoveRunning
		case string(member.NotItsTurn):
			move.State = apitypes.MoveWaiting
		default:
			move.State, move.Why = apitypes.MoveBlocked, m.Blocked
		}
		all = append(all, move)
	}
	return all
}

// RetireNodes permanently removes nodes from the cluster, or none if it refuses. A node with data is
// emptied first, and RetireNodes returns when that has begun. A gateway must have stopped.
func (o *Operator) RetireNodes(ctx context.Context, ids ...record.NodeID) error {
	if err := o.RequireAdministrator(); err != nil {
		return err
	}
	return o.awaitMembers(ctx, o.node.Members().Retire(ctx, ids...))
}

// CancelRetirement lets retiring nodes stay. It is a Conflict if one of them is retired already.
func (o *Operator) CancelRetirement(ctx context.Context, ids ...record.NodeID) error {
	if err := o.RequireAdministrator(); err != nil {
		return err
	}
	return o.awaitMembers(ctx, o.node.Members().CancelRetire(ctx, ids...))
}

// awaitMembers returns the outcome of a change of the members, once this node's status shows it. The
// leader can answer before this node has applied the change.
func (o *Operator) awaitMembers(ctx context.Context, outcome error) error {
	if outcome != nil {
		return outcome
	}
	return broker.AwaitContext(ctx, func(done func(error)) { o.broker.ReadBarrier(record.MetadataShard, done) })
}

// ParseShardID parses a shard's id. Its error is Invalid.
func ParseShardID(text string) (record.ShardID, error) {
	id, err := strconv.ParseUint(text, 10, 16)
	if err != nil {
		return 0, ops.Errorf(ops.Invalid, "%q is not a shard's number", text)
	}
	return record.ShardID(id), nil
}

// MoveShard begins to move a shard's replica from one node to another.
func (o *Operator) MoveShard(ctx context.Context, id record.ShardID, move apitypes.NewMove) error {
	if err := o.RequireAdministrator(); err != nil {
		return err
	}
	ops.SetAuditTarget(ctx, "shard %d from node %d to node %d", id, move.From, move.To)
	if min(move.From, move.To) == 0 || max(move.From, move.To) > uint64(member.MaxNodeID) {
		return ops.Errorf(ops.Invalid, "a move needs the ids of two nodes: from and to")
	}
	return o.awaitMembers(ctx, o.node.Members().Move(ctx, id, record.NodeID(move.From), record.NodeID(move.To)))
}
