package membership

import (
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/cluster/fitness"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/member"
	"github.com/polylog-mq/polylog/internal/store"
)

// diskFull reports whether this node's disk refuses records, of its clients or of other leaders.
func (m *Manager) diskFull() bool {
	return m.broker.Health().State >= store.DiskFull || !m.host.TakesEntries()
}

// starved reports whether this node's replica of a group is behind for lack of disk space.
func (m *Manager) starved(id record.ShardID) bool {
	g := m.host.Group(id)
	return g != nil && g.Starved()
}

// watchDisks tells the host, the broker and the planner what the nodes have reported about their disks.
func (m *Manager) watchDisks(s *member.Snapshot) {
	var full, unfit []record.NodeID
	for _, n := range s.DataNodes() {
		r := m.reports.get(n.ID)
		if r != nil && r.Verdict.Has(fitness.FullDisk|fitness.Starved) {
			full = append(full, n.ID)
		}
		if r == nil || !r.Verdict.LeadsWell() {
			unfit = append(unfit, n.ID)
		}
	}
	m.host.AvoidSuccessors(unfit)
	m.watch.noteFull(full, m.env.Now())
	for _, id := range m.broker.Shards() {
		if g := m.host.Group(id); g != nil {
			g.SetMajorityFull(full != nil && m.needsFullVoter(g.Status()))
		}
	}
	m.broker.SetFullNodes(full)
}

// needsFullVoter is majorityFull for a group on this node. A voter that only the leader reaches is taken to have room,
// since the leader refuses the records otherwise.
func (m *Manager) needsFullVoter(group replica.Status) bool {
	leader := m.reports.get(group.Leader)
	return majorityFull(group.Voters, func(id record.NodeID) *report {
		r := m.reports.get(id)
		if r == nil && leader != nil && leader.reaches(id) {
			return &report{}
		}
		return r
	})
}

// majorityFull reports whether a group needs a voter with a full disk for its majority.
func majorityFull(voters []record.NodeID, reportOf func(record.NodeID) *report) bool {
	full, withRoom := 0, 0
	for _, v := range voters {
		if r := reportOf(v); r != nil && r.Verdict.Has(fitness.FullDisk) {
			full++
		} else if r != nil {
			withRoom++
		}
	}
	return full > 0 && withRoom <= len(voters)/2
}

// noteFull records which nodes are full or starved. A node that gets some room, and fills it again
// before it has caught up, therefore keeps its time.
func (w *watch) noteFull(nodes []record.NodeID, now time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	since := map[record.NodeID]time.Time{}
	for _, id := range nodes {
		since[id] = w.fullSince[id]
		if since[id].IsZero() {
			since[id] = now
		}
	}
	w.fullSince = since
}

// fullFor returns how long a node has been full or starved, 0 if it is neither.
func (w *watch) fullFor(id record.NodeID, now time.Time) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	if since, ok := w.fullSince[id]; ok {
		return max(now.Sub(since), time.Millisecond)
	}
	return 0
}

// fullDiskAdvice returns what to do about a node with a full disk.
func (s *Status) fullDiskAdvice(n *NodeStatus) string {
	const advice = "enlarge its disk, or delete data"
	if s.spread && s.holdsData(n.ID) {
		return advice + "; otherwise nodes with room take over its replicas after cluster.repair-after"
	}
	return advice
}

// StarvedShards counts the shards whose replica on this node is behind for lack of disk space.
func (s *Status) StarvedShards() int {
	return len(slices.DeleteFunc(slices.Clone(s.Shards), func(shard ShardStatus) bool { return !shard.starved }))
}
