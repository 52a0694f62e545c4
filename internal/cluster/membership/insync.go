package membership

import (
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/record"
)

// inSync lists, for each group, the replicas that follow its leader closely. It is derived from
// the leaders' reports. Cluster health, node readiness and safe-to-stop all use it as their
// only measure of lag.
//
// A replica is added when a leader reports it as caught up, and removed when leaders have
// reported it as lagging for lagTime. So neither a leader change nor a short burst takes a node
// out of a load balancer. The value is the time of the first report of lag, or zero while the
// replica is caught up.
type inSync map[record.ShardID]map[record.NodeID]time.Time

// note updates the in-sync sets from a node's report.
func (s inSync) note(from record.NodeID, r *report) {
	for id, l := range r.Leads {
		if s[id] == nil {
			s[id] = map[record.NodeID]time.Time{}
		}
		replicas := s[id]
		for node, since := range replicas {
			switch {
			case since.IsZero():
				replicas[node] = r.at
			case r.at.Sub(since) >= lagTime:
				delete(replicas, node)
			}
		}
		replicas[from] = time.Time{}
		for _, node := range l.Holds {
			replicas[node] = time.Time{}
		}
	}
}

// forget removes a node whose connection has ended, because it may restart with any amount of
// lag.
func (s inSync) forget(node record.NodeID) {
	for _, replicas := range s {
		delete(replicas, node)
	}
}

// Lags reports whether a shard's leaders have reported on it, and a replica is not in sync. Any goroutine may call it.
func (m *Manager) Lags(shard record.ShardID, node record.NodeID) bool {
	return m.reports.lags(shard, node)
}

func (r *reports) lags(shard record.ShardID, node record.NodeID) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	replicas := r.inSync[shard]
	_, ok := replicas[node]
	return replicas != nil && !ok
}

// lagging returns the replicas of a shard that are not in sync.
func (r *reports) lagging(shard *ShardStatus) []record.NodeID {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.DeleteFunc(slices.Concat(shard.Voters, shard.Learners), func(node record.NodeID) bool {
		_, ok := r.inSync[shard.ID][node]
		return ok || node == shard.Leader
	})
}
