package membership

import (
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// This file tells the operator what to do next about a node or a shard.

// askAnotherNode replaces advice that would make the operator give up a healthy node.
const askAnotherNode = "ask another node first, because this node's own link is unsteady"

// NodeAdvice returns what to do about a node that is lost, retiring or full, or "" for any other.
func (s *Status) NodeAdvice(n *NodeStatus) string {
	retire := fmt.Sprintf("'polylog cluster retire %d'", n.ID)
	replace := fmt.Sprintf("replace it with a new node that joins with --cluster-replace %d", n.ID)
	lost := slices.IndexFunc(s.Shards, func(shard ShardStatus) bool { return s.needsRecovery(&shard) && slices.Contains(shard.Voters, n.ID) })
	switch {
	case n.State == Diverged:
		return replace
	case n.Reachable() && n.Retiring:
		return fmt.Sprintf("it exits once its replicas have moved; 'polylog cluster retire %d --cancel' keeps it", n.ID)
	case n.State == DiskFull:
		return s.fullDiskAdvice(n)
	case n.Reachable():
		return ""
	case s.poorLink:
		return askAnotherNode
	case n.Gateway:
		return "start it, or remove it with " + retire
	case lost >= 0:
		return s.orCutOff() + "start it; if it is permanently lost, begin with " + s.recoverCommand(&s.Shards[lost])
	case n.Retiring:
		return "it is retired once other nodes have taken over its replicas"
	case slices.ContainsFunc(s.Nodes, func(o NodeStatus) bool { return o.Replaces == n.ID }):
		return "it is retired once its replacement has all its replicas"
	case !s.spread:
		return "start it, or " + replace
	case !s.holdsData(n.ID):
		return "it holds no data: start it, or remove it with " + retire
	}
	return "start it; otherwise other nodes take over its replicas after cluster.repair-after, or now with " + retire
}

// ShardAdvice returns what to do about a shard that has lost its majority, or "" for any other.
func (s *Status) ShardAdvice(shard *ShardStatus) string {
	switch {
	case s.beingRecovered(shard):
		return fmt.Sprintf("wait while node %d recovers shard %d; its log shows the progress", shard.keeper, shard.ID)
	case !s.needsRecovery(shard):
		return ""
	case s.poorLink:
		return askAnotherNode
	}
	if retired := slices.DeleteFunc(slices.Clone(shard.Voters), s.notRetired); 2*len(retired) > len(shard.Voters) {
		return "continue with " + s.recoverCommand(shard)
	}
	return s.orCutOff() + "if the missing nodes are permanently lost, begin with " + s.recoverCommand(shard)
}

// orCutOff returns the start of advice for a node that reaches no other. It cannot tell their loss from a cut of its own link.
func (s *Status) orCutOff() string {
	reachable := 0
	for i := range s.Nodes {
		if s.Nodes[i].Reachable() {
			reachable++
		}
	}
	if reachable > 1 || len(s.Nodes) < member.Replicas {
		return ""
	}
	return "this node may be the one that is cut off, so ask the others first; "
}

// beingRecovered reports whether a shard waits for a running node to carry out its recovery.
func (s *Status) beingRecovered(shard *ShardStatus) bool {
	keeper := s.node(shard.keeper)
	return shard.Leader == 0 && keeper != nil && keeper.Reachable()
}

func (s *Status) needsRecovery(shard *ShardStatus) bool {
	return shard.Unavailable && shard.Leader == 0 && !s.beingRecovered(shard)
}

// recoversAsAWhole reports whether a cluster of three has lost two, so that one folder has all that is left.
func (s *Status) recoversAsAWhole() bool { return s.Shards[0].Unavailable && !s.spread }

// recoverCommand returns the first command of a shard's recovery. The metadata comes before any other.
func (s *Status) recoverCommand(shard *ShardStatus) string {
	switch {
	case s.recoversAsAWhole():
		return "'polylog cluster recover --help'"
	case s.needsRecovery(&s.Shards[0]):
		shard = &s.Shards[0]
	}
	return fmt.Sprintf("'polylog cluster recover --shard %d'", shard.ID)
}

// holdsData reports whether a node has a replica of a data shard.
func (s *Status) holdsData(id record.NodeID) bool {
	return slices.ContainsFunc(s.Shards, func(shard ShardStatus) bool {
		return shard.ID != record.MetadataShard && (slices.Contains(shard.Voters, id) || slices.Contains(shard.Learners, id))
	})
}

// retiredAdvice returns a message suffix that says what to do about retired voters, or "" if there are none.
func (s *Status) retiredAdvice() string {
	switch {
	case len(s.retiredVoters()) == 0:
		return ""
	case s.DataNodes() < member.Replicas:
		return "; add nodes with 'polylog cluster invite'"
	}
	return "; wait until other nodes have taken over"
}
