package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/cluster/fitness"
	"github.com/polylog-mq/polylog/internal/cluster/membership"
	"github.com/polylog-mq/polylog/internal/record"
	memberstate "github.com/polylog-mq/polylog/internal/state/member"
)

// roster follows the members that the nodes apply, and checks the work of package membership.
type roster struct {
	w *world
	// latest is the newest state that any node has applied, at the index at of the metadata group.
	latest *memberstate.Snapshot
	at     record.Index
	// placed is the number of groups that latest has placed.
	placed int
	groups map[record.ShardID]*groupRoster
	// terms is the sum of all groups' terms, which last changed at the time elected.
	terms   record.Term
	elected time.Duration
}

// groupRoster is what the leaders of a group were seen to apply.
type groupRoster struct {
	voters []record.NodeID
	at     record.Index
	// samples holds the applied index at the last two calls of audit, the older one first.
	samples [2]record.Index
	// newest are the voters as of newestAt, the highest index that any replica was seen to apply.
	newest   []record.NodeID
	newestAt record.Index
	// racks is the number of racks that the last placement which was reached spans, at most three.
	racks int
}

func (r *roster) init(w *world) {
	r.w, r.latest, r.at, r.groups = w, memberstate.New().Snapshot(), 0, map[record.ShardID]*groupRoster{}
}

func (r *roster) group(g record.ShardID) *groupRoster {
	if r.groups[g] == nil {
		r.groups[g] = &groupRoster{}
	}
	return r.groups[g]
}

// machine returns the machine that last had an id, nil if none has.
func (w *world) machine(id record.NodeID) *node {
	for _, n := range slices.Backward(w.machines) {
		if n.id == id {
			return n
		}
	}
	return nil
}

// holds returns the highest index that the log of a node's replica has ever had.
func (w *world) holds(id record.NodeID, g record.ShardID) record.Index {
	n := w.machine(id)
	if n == nil {
		return 0
	}
	if n.runs() && n.host.Group(g) != nil {
		return max(n.held[g], n.store.Log(g).LastIndex())
	}
	return n.held[g]
}

// runs reports whether the node has an open broker.
func (n *node) runs() bool { return !n.down && !n.ended && n.broker != nil }

// noteDisk records what a running node has stored, for checks at a time when it may be down.
func (n *node) noteDisk() {
	if !n.runs() {
		return
	}
	if n.held == nil {
		n.held = map[record.ShardID]record.Index{}
	}
	for g := range n.w.groupCount() {
		if n.host.Group(g) != nil {
			n.held[g] = max(n.held[g], n.store.Log(g).LastIndex())
			n.w.roster.noteVoters(n, g)
		}
	}
	n.format = max(n.format, n.store.Format())
}

// observe looks at a node that has just worked.
func (r *roster) observe(n *node) {
	if s := n.broker.Metadata.Members(); s != n.seen {
		n.seen = s
		if at := n.host.Group(record.MetadataShard).Applied(); at > r.at && !n.diverged {
			old := r.latest
			r.latest, r.at = s, at
			if old.Founded() {
				r.checkMembers(old)
				r.checkLevel(old)
			}
			r.placed = len(s.Shards())
		}
	}
	if r.w.changing != "" && !r.w.o.scales() && !n.gateway { // audit does it for a larger cluster
		for g := range r.w.groupCount() {
			r.checkVoters(n, g)
		}
	}
}

// checkMembers checks what has been logged since the state old.
func (r *roster) checkMembers(old *memberstate.Snapshot) {
	w, nodes := r.w, r.latest.Nodes()
	keys := map[string]bool{}
	for _, n := range nodes {
		if keys[string(n.Key)] {
			w.fail("the machine at %s has joined twice", n.Peers)
		}
		keys[string(n.Key)] = true
	}
	for _, g := range r.latest.Shards() {
		before, now := old.Placement(g), r.latest.Placement(g)
		if now.Revision != before.Revision {
			r.checkPlacement(g, before, now)
		}
		if now != before && now.Done() {
			r.group(g).racks = min(w.racksOf(now.Voters), memberstate.Replicas)
		}
	}
}

// maxVoterLag is how many entries a new node may lack when it becomes a voter.
const maxVoterLag = 64

// checkVoters checks that each new voter of a group has nearly caught up, if the node leads it.
func (r *roster) checkVoters(leader *node, g record.ShardID) {
	w, grp := r.w, leader.host.Group(g)
	if grp == nil || !grp.IsLeader() {
		return
	}
	s, seen := grp.Status(), r.group(g)
	if !s.Ready || s.Applied <= seen.at {
		return
	}
	before := seen.voters
	seen.voters, seen.at = s.Voters, s.Applied
	for _, v := range s.Voters {
		if slices.Contains(before, v) {
			continue
		}
		if last := w.holds(v, g); last+maxVoterLag < seen.samples[0] {
			w.fail("node %d has a vote in group %d, and %d of %d entries", v, g, last, seen.samples[0])
		}
		if n := w.node(v); n != nil && n.promoted != nil {
			n.promoted()
			n.promoted = nil
		}
	}
}

// audit checks that a majority of each group's voters has stored what its leader has applied.
func (r *roster) audit() {
	w := r.w
	for g := range w.groupCount() {
		leader := w.leader(g)
		if leader == nil {
			continue
		}
		s, seen := leader.host.Group(g).Status(), r.group(g)
		r.noteVoters(leader, g)
		if w.o.scales() {
			if s.Applied < seen.newestAt {
				continue // a deposed leader's voters may have dropped their replicas
			}
			r.checkVoters(leader, g)
		}
		seen.samples = [2]record.Index{seen.samples[1], s.Applied}
		if s.Joint || len(s.Voters) == 1 { // the old voters alone commit the entry that begins a joint change
			continue
		}
		holders := slices.DeleteFunc(slices.Clone(s.Voters), func(v record.NodeID) bool { return w.holds(v, g) < s.Applied })
		if len(holders) <= len(s.Voters)/2 {
			w.fail("of the voters %v of group %d only %v have entry %d", s.Voters, g, holders, s.Applied)
		}
	}
}

// misplaced says how the cluster differs from one in which exactly the operator's machines are
// members, and every group has reached its place on them. It returns "" if it does not.
func (r *roster) misplaced() string {
	w := r.w
	if len(w.applicants) > 0 {
		return fmt.Sprintf("the machine at %s has not joined", w.applicants[0].address)
	}
	var ids, gateways, members []record.NodeID
	for _, n := range w.members() {
		if n.down || !n.listened || n.lost != "" {
			return fmt.Sprintf("node %d does not serve", n.id)
		}
		if n.gateway {
			gateways = append(gateways, n.id)
		} else {
			ids = append(ids, n.id)
		}
	}
	for _, n := range r.latest.Nodes() {
		members = append(members, n.ID)
		if n.Retiring {
			return fmt.Sprintf("node %d is still retiring", n.ID)
		}
	}
	if want := slices.Sorted(slices.Values(slices.Concat(ids, gateways))); !slices.Equal(members, want) {
		return fmt.Sprintf("the members are %v, not %v", members, want)
	}
	for g := range w.groupCount() {
		if what := r.unplaced(g, ids); what != "" {
			return what
		}
	}
	return ""
}

func sameNodes(nodes, sorted []record.NodeID) bool {
	return slices.Equal(slices.Sorted(slices.Values(nodes)), sorted)
}

// unfinished says what the membership of a healed cluster still owes, "" if nothing.
func (r *roster) unfinished() string {
	w := r.w
	if !r.latest.Founded() {
		return ""
	}
	if what := r.misplaced(); what != "" {
		return what
	}
	if w.o.Upgrades && r.latest.FeatureLevel() < memberstate.HighestLevel {
		return "the upgrade is not final"
	}
	for _, n := range w.members() {
		logged, self := r.latest.Node(n.id), &n.peers.self
		switch {
		case n.folder.Founding != nil:
			return fmt.Sprintf("node %d has not finished founding the cluster", n.id)
		case self.Count > 0 && !logged.Outdates(self.Count, self.Nonce+1):
			return fmt.Sprintf("start %d of node %d is not logged", self.Count, n.id)
		}
		for _, g := range n.store.Groups() {
			if r.latest.Placement(g).Released(n.id) && !n.store.Dropped(g) {
				return fmt.Sprintf("node %d has not removed group %d from its store", n.id, g)
			}
		}
	}
	for _, n := range w.machines {
		if n.retired && !n.down && slices.ContainsFunc(w.nodes, func(o *node) bool { return n.peers.known[o.id] }) {
			return fmt.Sprintf("the retired node %d still runs", n.id)
		}
	}
	if what := r.unbalanced(); what != "" {
		return what
	}
	return r.unsettled()
}

// settleTime is how long no leader must change for the leaders to count as settled.
const settleTime = 2 * time.Second

// probationOutlastsRun reports whether the healing phase is nearly over, and a node still waits before it leads again.
// After many faults that wait is longer than the phase.
func (w *world) probationOutlastsRun() bool {
	if w.clock.Mono() < w.healAt+w.o.Liveness-5*settleTime {
		return false
	}
	// Only the other nodes know of a crash loop.
	waits := func(s membership.NodeStatus) bool { return s.Verdict.Has(fitness.CrashLoop) }
	return slices.ContainsFunc(w.nodes, func(n *node) bool {
		return !n.down && (n.members.Fitness().Has(fitness.Unsettled) || slices.ContainsFunc(n.members.Status().Nodes, waits))
	})
}

// unsettled returns "" once the data shards' leaders are spread evenly and stay where they are.
// Every group has a leader.
func (r *roster) unsettled() string {
	w := r.w
	demoted := w.leader(record.MetadataShard).seesSlowDisk() || w.probationOutlastsRun()
	terms, leads := record.Term(0), map[*node]int{}
	for g := range w.groupCount() {
		n := w.leader(g)
		_, term := n.host.Group(g).Leader()
		terms += term
		if g == record.MetadataShard || demoted {
			continue
		}
		if want := r.latest.Placement(g).Preferred(g); n.id != want {
			return fmt.Sprintf("node %d leads group %d, and node %d should", n.id, g, want)
		}
		leads[n]++
		if !w.o.scales() && leads[n] > (w.o.Shards+len(w.nodes)-1)/len(w.nodes) {
			return fmt.Sprintf("node %d leads more than its share of the shards", n.id)
		}
	}
	if terms != r.terms {
		r.terms, r.elected = terms, w.clock.Mono()
	}
	if w.clock.Mono() < r.elected+settleTime {
		return "the leaders do not settle"
	}
	return ""
}
