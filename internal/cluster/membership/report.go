package membership

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/cluster/fitness"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/member"
	"github.com/polylog-mq/polylog/internal/store"
)

// report is the status that a node sends each second.
type report struct {
	Version string
	// Leads are the groups that the node leads.
	Leads map[record.ShardID]led
	// Verdict is the node's verdict on itself. Its receivers add fitness.CrashLoop.
	Verdict fitness.Verdict
	upgrade
	divergence
	// UnreadableGroups are the groups in which the node cannot read some records.
	UnreadableGroups []record.ShardID
	// Reaches are the peers that the node is in contact with, ascending; see Manager.hears.
	Reaches []record.NodeID
	// Level is the highest feature level that the node supports. Uptime is its process's uptime
	// in milliseconds.
	Level  uint32
	Uptime int64
	// Stalled is how long the node's disk has been stuck on a write, in milliseconds.
	Stalled int64
	// WriteTime is fitness.Window.WriteTime.
	WriteTime time.Duration
	// Loads has the load of the data shards in Leads.
	Loads map[record.ShardID]load
	// DiskUsed and DiskTotal are the results of diskShare. Copied has the bytes that the node
	// has received of each shard that moves to it. Manual is Options.Manual.
	DiskUsed  uint64
	DiskTotal uint64
	Copied    map[record.ShardID]uint64
	Manual    bool

	at time.Time
}

func (r *report) uptime() time.Duration { return time.Duration(r.Uptime) * time.Millisecond }

func (r *report) reaches(id record.NodeID) bool {
	_, ok := slices.BinarySearch(r.Reaches, id)
	return ok
}

// The type led is a leader's report on one of its groups.
type led struct {
	// Holds lists the members that have caught up.
	Holds []record.NodeID
	// Behind is the slowest member's lag, in entries.
	Behind uint64
	// Revision is that of the placement that the
	// leader knows, and Bytes the size of its replica.
	Revision uint32
	Bytes    uint64
	replicas
}

// replicas is a leader's report on its group's members, for the nodes that have no replica.
type replicas struct {
	Term     record.Term
	Voters   []record.NodeID
	Learners []record.NodeID
	Joint    bool
}

// sameMembers reports whether two reports differ only in figures that can wait for the next one.
func sameMembers(a, b led) bool {
	return a.Term == b.Term && a.Joint == b.Joint && a.Revision == b.Revision &&
		slices.Equal(a.Holds, b.Holds) && slices.Equal(a.Voters, b.Voters) && slices.Equal(a.Learners, b.Learners)
}

// leader is the node that leads a group, and its report on the group.
type leader struct {
	node record.NodeID
	led
}

// reports holds the latest report of each node.
type reports struct {
	env *Environment
	mu  sync.Mutex
	of  map[record.NodeID]*report
	// inSync is derived from all reports so far.
	inSync inSync
	// ledAt is when a node last reported that it leads each group.
	ledAt map[record.ShardID]time.Time
	// measured outlasts the reports that it comes from.
	measured map[record.ShardID]measured
	// past outlasts a node's connection and its process.
	past map[record.NodeID]*past
}

// past is what the reports of one node have shown so far.
type past struct {
	restarts fitness.Restarts
	latest   *report
}

func (r *reports) put(from record.NodeID, got *report) {
	got.at = r.env.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	p := r.past[from]
	if p == nil {
		p = &past{}
		r.past[from] = p
	}
	got.Verdict |= p.restarts.Judge(got.Verdict, got.uptime(), got.at)
	r.of[from], p.latest = got, got
	r.inSync.note(from, got)
	r.noteMeasured(got)
	for id := range got.Leads {
		r.ledAt[id] = got.at
	}
}

// lastVerdict returns a node's latest verdict, also for a while after its connection has ended.
func (r *reports) lastVerdict(id record.NodeID) fitness.Verdict {
	r.mu.Lock()
	defer r.mu.Unlock()
	if p := r.past[id]; p != nil && r.env.since(p.latest.at) < verdictFor {
		return p.latest.Verdict
	}
	return 0
}

// ledLately reports whether a group had a leader within handOverTime.
func (r *reports) ledLately(id record.ShardID) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	at, ok := r.ledAt[id]
	return ok && r.env.since(at) < handOverTime
}

// forget treats a node whose connection has ended as dead until it reports again.
func (r *reports) forget(id record.NodeID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.of, id)
	r.inSync.forget(id)
}

// get returns a node's latest report, or nil if the node is not alive.
func (r *reports) get(id record.NodeID) *report {
	r.mu.Lock()
	defer r.mu.Unlock()
	if got := r.of[id]; got != nil && r.env.since(got.at) < aliveFor {
		return got
	}
	return nil
}

// reached reports whether any live node is in contact with the given node.
func (r *reports) reached(id record.NodeID) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, got := range r.of {
		if r.env.since(got.at) < aliveFor && got.reaches(id) {
			return true
		}
	}
	return false
}

// leaders returns the leader of each group that a live node claims to lead. The highest term wins,
// and then the latest report.
func (r *reports) leaders() map[record.ShardID]leader {
	r.mu.Lock()
	defer r.mu.Unlock()
	all, now := map[record.ShardID]leader{}, r.env.Now()
	for node, got := range r.of {
		if now.Sub(got.at) >= aliveFor {
			continue
		}
		for id, l := range got.Leads {
			if old, ok := all[id]; !ok || cmp.Or(cmp.Compare(l.Term, old.Term), got.at.Compare(r.of[old.node].at), cmp.Compare(node, old.node)) > 0 {
				all[id] = leader{node, l}
			}
		}
	}
	return all
}

// report sends this node's status to all other nodes, if it is due.
func (m *Manager) report(members *member.Snapshot) {
	reaches := slices.DeleteFunc(slices.Clone(m.peerIDs), func(id record.NodeID) bool { return !m.hears(id) })
	verdict, leads, last := m.judge(members, reaches), m.leads(members), m.reports.get(m.broker.NodeID())
	if !m.greet.Swap(false) && last != nil && last.Verdict == verdict && last.upgrade == m.upgrade(members) &&
		maps.EqualFunc(last.Leads, leads, sameMembers) && slices.Equal(last.Reaches, reaches) && m.env.since(last.at) < reportEvery {
		return
	}
	r := &report{Version: m.o.Version, Leads: leads, Verdict: verdict, Reaches: reaches, Stalled: m.host.Stalled().Milliseconds()}
	r.Level, r.Uptime = m.env.Level, m.env.since(m.began).Milliseconds()
	r.WriteTime = m.own.window.WriteTime()
	r.upgrade, r.UnreadableGroups = m.upgrade(members), m.host.Unreadable()
	r.divergence, r.Manual = m.ownDivergence(), m.o.Manual
	m.addSizes(r, members)
	m.addLoads(r)
	message := r.encode()
	for _, id := range m.peerIDs {
		m.Work(id, 0, 0, message)
	}
	m.reports.put(m.broker.NodeID(), r)
}

// addSizes adds the sizes of the disk and of the replicas to a report.
func (m *Manager) addSizes(r *report, members *member.Snapshot) {
	incoming := func(id record.ShardID) bool { return members.Placement(id).Move.To == m.broker.NodeID() }
	if age := m.env.since(m.measured); age >= measureEvery || age >= reportEvery && slices.ContainsFunc(m.broker.Shards(), incoming) {
		m.sizes, m.measured = m.broker.Replicas(), m.env.Now()
	}
	r.DiskUsed, r.DiskTotal = diskShare(m.broker.Health().Health, m.sizes)
	r.Copied = map[record.ShardID]uint64{}
	for _, size := range m.sizes {
		if l, ok := r.Leads[size.Shard]; ok {
			l.Bytes = uint64(size.Bytes)
			r.Leads[size.Shard] = l
		} else if incoming(size.Shard) {
			r.Copied[size.Shard] = uint64(max(size.Bytes, size.Copied))
		}
	}
}

// diskShare returns the bytes of a node's replicas, and those that they could have before the disk is
// full; both are 0 if that is unknown. Other files count as neither, because no move frees them: a
// node on a large disk that other programs have mostly filled still has room for replicas.
func diskShare(disk store.Health, replicas []broker.ReplicaInfo) (used, total uint64) {
	if disk.Total == 0 {
		return 0, 0
	}
	for _, r := range replicas {
		used += uint64(max(r.Bytes, r.Copied))
	}
	room := disk.Free + disk.Reusable
	room -= min(room, disk.FullBelow)
	if disk.State >= store.DiskFull {
		room = 0
	}
	return used, max(used+room, 1)
}

// hears reports whether a node is alive and data is arriving on its connection. It detects a
// network partition well before the node's latest report expires.
func (m *Manager) hears(id record.NodeID) bool {
	return m.reports.get(id) != nil && !m.SilentFor(id, unheardAfter)
}

// leads describes the groups that this node leads.
func (m *Manager) leads(members *member.Snapshot) map[record.ShardID]led {
	leads := map[record.ShardID]led{}
	for _, id := range m.groups() {
		g := m.host.Group(id)
		if g == nil {
			continue
		}
		s := g.Status()
		if !s.Ready {
			continue
		}
		l := led{Revision: members.Placement(id).Revision, replicas: replicas{s.Term, s.Voters, s.Learners, s.Joint}}
		for _, p := range s.Peers {
			if p.CaughtUp {
				l.Holds = append(l.Holds, p.Node)
			}
			l.Behind = max(l.Behind, p.Behind)
		}
		leads[id] = l
	}
	return leads
}

// groups lists all groups.
func (m *Manager) groups() []record.ShardID {
	return append([]record.ShardID{record.MetadataShard}, m.broker.Shards()...)
}
