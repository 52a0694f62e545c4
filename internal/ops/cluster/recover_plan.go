package cluster

import (
	"slices"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/member"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// confirmLoss checks that an operator has named the nodes that a recovery retires. Nodes that are retired
// already may be named too, so that one list serves for all the shards of one loss.
func confirmLoss(members *member.Snapshot, r *apitypes.Recovery, named []uint64) error {
	needed := slices.DeleteFunc(slices.Clone(named), func(id uint64) bool {
		n := members.Node(record.NodeID(id))
		return n != nil && n.Retired && !slices.Contains(r.Lost, id)
	})
	slices.Sort(needed)
	if slices.Equal(needed, r.Lost) {
		return nil
	}
	return ops.Errorf(ops.Conflict, "shard %d has lost %s, but the request names %s: nothing was changed",
		r.Shard, listNodes(r.Lost), listNodes(named))
}

// listNodes writes the ids as --lose-nodes takes them.
func listNodes(ids []uint64) string {
	var texts []string
	for _, id := range ids {
		texts = append(texts, strconv.FormatUint(id, 10))
	}
	switch len(ids) {
	case 0:
		return "no node"
	case 1:
		return "node " + texts[0]
	}
	return "nodes " + strings.Join(texts, ",")
}

// queriesIn returns the first persistent queries whose results a shard's recovery can damage.
func (o *Operator) queriesIn(id record.ShardID) []apitypes.RecoveredQuery {
	all := []apitypes.RecoveredQuery{}
	if engine := o.node.SQL(); engine != nil {
		for _, q := range apitypes.FirstReported(engine.QueriesIn(id)) {
			all = append(all, apitypes.RecoveredQuery{Tenant: route.TenantName(q.Tenant), ID: q.ID})
		}
	}
	return all
}
