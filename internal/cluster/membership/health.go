package membership

import (
	"fmt"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// The values of the cluster's health.
const (
	HealthAlone    = "alone"    // one node with data: losing it stops everything
	HealthCopying  = "copying"  // one voter; the other nodes are learners
	HealthOK       = "ok"       // one node can be lost
	HealthDegraded = "degraded" // a split, or some shard has no leader or too few good replicas to lose another node
)

// Health returns the cluster's health and, if it is degraded or copying, the reason. Without
// a split, it is HealthOK exactly if SafeToStop holds for every node, except at the moment at which
// a shard changes its leader, or a larger cluster changes a shard's voters or creates a shard.
func (s *Status) Health() (health, why string) {
	if advice := s.splitAdvice(); advice != "" {
		return HealthDegraded, advice
	}
	if s.upgradeWaits != "" {
		return HealthDegraded, s.upgradeWaits
	}
	if s.Alone || len(s.Nodes) == 1 {
		return HealthAlone, ""
	}
	if n := s.leaderless(); n > 0 {
		return HealthDegraded, fmt.Sprintf("no leader for %d of %d shards%s", n, len(s.Shards), s.leaderlessCauses())
	}
	if s.DataNodes() == 1 {
		return HealthAlone, ""
	}
	copying := false
	for i := range s.Shards {
		shard := &s.Shards[i]
		switch n, up := len(shard.Voters), len(s.working(shard)); {
		case s.beingCreated(shard), s.changesLeader(shard):
		case n > 1 && slices.ContainsFunc(shard.Voters, func(v record.NodeID) bool { return s.leftWithout(shard, v) <= n/2 }):
			return HealthDegraded, "no further node can be lost" + s.causes()
		case up == 0:
			return HealthDegraded, "the only node that votes does not work" + s.causes()
		case n == 1 && len(shard.Unreadable) > 0:
			return HealthDegraded, "a copy is incomplete" + s.causes()
		case n == 1, shard.Joint && !s.spread:
			copying = true
		}
	}
	switch {
	case s.UnderReplicated() > 0:
		return HealthDegraded, "a shard has fewer than three living replicas" + s.causes()
	case copying && slices.ContainsFunc(s.Nodes, func(n NodeStatus) bool { return n.State == Diverged }):
		return HealthDegraded, "a copy is lost" + s.causes()
	case copying && s.DataNodes() == 2:
		return HealthCopying, "the second node is a copy; with a third one either can be lost"
	case copying:
		return HealthCopying, "the new nodes vote once they hold all shards"
	}
	return HealthOK, ""
}

// Unavailable reports whether the metadata group has no majority that this node reaches, or no
// shard has a leader that it reaches.
func (s *Status) Unavailable() bool {
	led := func(shard ShardStatus) bool {
		leader := s.node(shard.Leader)
		return leader != nil && leader.Reachable()
	}
	return len(s.Nodes) > 1 && (len(s.Shards) > 0 && s.Shards[0].Unavailable || !slices.ContainsFunc(s.Shards, led))
}

// UnderReplicated counts the shards that should have three voters or more, and of which fewer than
// three can be reached.
func (s *Status) UnderReplicated() (count int) {
	for i := range s.Shards {
		if shard := &s.Shards[i]; len(shard.Voters) >= member.Replicas && s.living(shard) < member.Replicas {
			count++
		}
	}
	return count
}

// beingCreated reports whether a shard is new, and only waits for its first election or its leader's report.
func (s *Status) beingCreated(shard *ShardStatus) bool {
	return (shard.creating || shard.createdLately) && s.living(shard) == len(shard.Voters)
}

// changesLeader reports whether a shard is between two leaders, as it is in most moves: the old one
// reports that it has stepped down before the new one reports that it leads.
func (s *Status) changesLeader(shard *ShardStatus) bool {
	return shard.Leader == 0 && shard.ledLately && s.living(shard) == len(shard.Voters)
}

// SafeToStop returns why the given members should not be stopped together now, or "" if it is safe:
// each of their shards must keep a majority of voters that work.
func (s *Status) SafeToStop(ids ...record.NodeID) string {
	ids = slices.DeleteFunc(slices.Clone(ids), func(id record.NodeID) bool { return s.node(id) != nil && s.node(id).Gateway })
	among := func(nodes ...record.NodeID) bool {
		return slices.ContainsFunc(nodes, func(n record.NodeID) bool { return slices.Contains(ids, n) })
	}
	for i := range s.Shards {
		shard := &s.Shards[i]
		votes, learns := among(shard.Voters...), among(shard.Learners...)
		switch n := len(shard.Voters); {
		case shard.Joint && (votes || learns || among(shard.move.From) || !s.spread && len(ids) > 0):
			return fmt.Sprintf("the voters of shard %d are changing", shard.ID)
		case learns && len(shard.Unreadable) > 0 && len(s.working(shard)) == 0:
			return fmt.Sprintf("it may have the only good copy of shard %d%s", shard.ID, s.causes())
		case !votes:
		case n == 1:
			return onlyVoter(shard)
		case s.beingCreated(shard) && (shard.Leader == 0 || len(shard.Lagging) > 0):
			return fmt.Sprintf("shard %d is being created", shard.ID)
		case s.changesLeader(shard):
			return fmt.Sprintf("the leader of shard %d is changing", shard.ID)
		case shard.Leader == 0:
			return fmt.Sprintf("shard %d has no leader%s", shard.ID, s.listCauses(!shard.Unavailable))
		case s.leftWithout(shard, ids...) <= n/2:
			return fmt.Sprintf("of shard %d only %d of %d voters would be left that are in sync and reach each other%s",
				shard.ID, s.leftWithout(shard, ids...), n, s.causes())
		}
	}
	return ""
}

// onlyVoter says why the only voter of a shard cannot stop.
func onlyVoter(shard *ShardStatus) string {
	if shard.ID != record.MetadataShard && len(shard.Learners) > 1 {
		return fmt.Sprintf("it alone has a vote in shard %d, until the new replicas have caught up", shard.ID)
	}
	return fmt.Sprintf("it alone has a vote in shard %d", shard.ID)
}

// retired returns a message that a node is no longer a member, naming the node that now has its
// address.
func (s *Status) retired(old *member.Node) string {
	for i := range s.Nodes {
		if n := &s.Nodes[i]; n.Peers == old.Peers {
			return fmt.Sprintf("node %d was retired; node %d has its address, so ask about that one", old.ID, n.ID)
		}
	}
	return fmt.Sprintf("node %d was retired; ask about the id that its machine has now", old.ID)
}

// Lag returns a message with the number of shards in which a node is not in sync, or "" if
// there are none. It leaves out this node's replicas whose clients are served by the leaders.
func (s *Status) Lag(id record.NodeID) string { return s.lag(id, false) }

func (s *Status) lag(id record.NodeID, withBypassed bool) string {
	lagging := 0
	for i := range s.Shards {
		if shard := &s.Shards[i]; !shard.creating && slices.Contains(shard.Lagging, id) && (withBypassed || shard.bypassed != id) {
			lagging++
		}
	}
	if lagging == 0 {
		return ""
	}
	return fmt.Sprintf("node %d is behind in %d of %d shards", id, lagging, len(s.Shards))
}

// working returns the voters of a shard that count toward its majority and have a good copy.
func (s *Status) working(shard *ShardStatus) []record.NodeID {
	return slices.DeleteFunc(slices.Clone(shard.Voters), func(v record.NodeID) bool {
		n := s.node(v)
		return n == nil || !n.State.counts() || !n.Verdict.Serves() ||
			slices.Contains(shard.Lagging, v) || slices.Contains(shard.Unreadable, v)
	})
}

// leftWithout returns the largest number of a shard's working voters that a leader could reach,
// counting the leader itself, if the given nodes were stopped.
func (s *Status) leftWithout(shard *ShardStatus, stopped ...record.NodeID) (most int) {
	left := slices.DeleteFunc(s.working(shard), func(v record.NodeID) bool { return slices.Contains(stopped, v) })
	for _, leader := range left {
		reached := 0
		for _, v := range left {
			if !slices.Contains(s.node(leader).misses, v) && !slices.Contains(s.node(v).misses, leader) {
				reached++
			}
		}
		most = max(most, reached)
	}
	return most
}

// causes returns a message suffix that starts with a colon, lists the unhealthy nodes, and
// gives advice for diverged and retired nodes.
func (s *Status) causes() string { return s.listCauses(true) + s.retiredAdvice() }

// leaderlessCauses is causes for shards without a leader. If some have lost their majority, it says what to do,
// and leaves out the nodes that are merely behind. A cluster of three that has lost two is recovered as a whole.
func (s *Status) leaderlessCauses() string {
	i := slices.IndexFunc(s.Shards, func(shard ShardStatus) bool { return s.needsRecovery(&shard) })
	if i < 0 {
		i = slices.IndexFunc(s.Shards, func(shard ShardStatus) bool { return s.beingRecovered(&shard) })
	}
	if i < 0 || s.recoversAsAWhole() {
		return s.causes()
	}
	return s.listCauses(false) + "; " + s.ShardAdvice(&s.Shards[i])
}

// notRetired reports whether a node is a member, or has joined so lately that this node does not know it.
func (s *Status) notRetired(id record.NodeID) bool { return id > s.lastNode || s.node(id) != nil }

// retiredVoters returns the nodes that a recovery has retired and that some shard still counts as voters.
func (s *Status) retiredVoters() (ids []record.NodeID) {
	for i := range s.Shards {
		ids = append(ids, slices.DeleteFunc(slices.Clone(s.Shards[i].Voters), s.notRetired)...)
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// votesIn counts the shards in which a node is a voter.
func (s *Status) votesIn(id record.NodeID) (n int) {
	for i := range s.Shards {
		if slices.Contains(s.Shards[i].Voters, id) {
			n++
		}
	}
	return n
}

// listCauses is causes, with or without the nodes that are behind.
func (s *Status) listCauses(withLag bool) string {
	var troubled []string
	for _, id := range s.retiredVoters() {
		troubled = append(troubled, fmt.Sprintf("the retired node %d is still a voter in %d of %d shards", id, s.votesIn(id), len(s.Shards)))
	}
	for i := range s.Nodes {
		n := &s.Nodes[i]
		if n.Gateway { // no majority depends on it
			continue
		}
		if !n.State.counts() {
			troubled = append(troubled, fmt.Sprintf("node %d %s", n.ID, troubles[n.State]))
		} else if lag := s.lag(n.ID, true); lag != "" && withLag {
			troubled = append(troubled, lag)
		}
		if slices.ContainsFunc(s.Shards, func(shard ShardStatus) bool { return slices.Contains(shard.Unreadable, n.ID) }) {
			troubled = append(troubled, fmt.Sprintf("node %d cannot read some of its records", n.ID))
		}
		for _, other := range n.misses {
			troubled = append(troubled, fmt.Sprintf("node %d does not reach node %d", n.ID, other))
		}
	}
	if more := len(troubled) - maxCauses; more > 0 {
		troubled = append(troubled[:maxCauses], fmt.Sprintf("and %d more", more))
	}
	text := ""
	if troubled != nil {
		text = ": " + strings.Join(troubled, ", ")
	}
	if advice := s.divergenceAdvice(); advice != "" {
		text += "; " + advice
	}
	return text
}

// lacksLeader reports whether a shard has no leader, other than for a moment of routine work.
func (s *Status) lacksLeader(shard *ShardStatus) bool {
	return shard.Leader == 0 && !s.beingCreated(shard) && !s.changesLeader(shard)
}

// leaderless counts the shards without a leader.
func (s *Status) leaderless() (n int) {
	for i := range s.Shards {
		if s.lacksLeader(&s.Shards[i]) {
			n++
		}
	}
	return n
}
