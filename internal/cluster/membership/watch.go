package membership

import (
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// watch remembers what the planner must know about the nodes' past. Every node keeps one, so that
// a new metadata leader does not begin to count anew. It is safe for concurrent use.
type watch struct {
	mu sync.Mutex
	// silentSince has the nodes that no node hears from. exited is when a node was last seen as the
	// source of a move.
	silentSince, exited map[record.NodeID]time.Time
	// fullSince has the nodes that are full or starved.
	fullSince map[record.NodeID]time.Time
	rests     map[record.ShardID]rest
}

// watchNodes updates the watch. A node that is itself cut off cannot tell who else is silent.
func (m *Manager) watchNodes(s *member.Snapshot) {
	w, now, silent := &m.watch, m.env.Now(), map[record.NodeID]time.Time{}
	if !m.metadata.CutOff() {
		for _, id := range m.peerIDs {
			if m.reports.get(id) == nil && !m.reports.reached(id) {
				silent[id] = now
			}
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for id := range silent {
		if since, ok := w.silentSince[id]; ok {
			silent[id] = since
		}
	}
	w.silentSince = silent
	if w.exited == nil {
		w.exited, w.rests = map[record.NodeID]time.Time{}, map[record.ShardID]rest{}
	}
	for _, id := range m.broker.Shards() {
		p := s.Placement(id)
		w.rests[id] = w.rests[id].note(id, p, now)
		if p.Move.From != 0 {
			w.exited[p.Move.From] = now
		}
	}
}

func (w *watch) restOf(id record.ShardID) rest {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.rests[id]
}

// of returns a node's member.NodeFacts.Silent and Freeing.
func (w *watch) of(id record.NodeID, now time.Time) (silent time.Duration, freeing bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if since, ok := w.silentSince[id]; ok {
		silent = max(now.Sub(since), time.Millisecond)
	}
	exited, ok := w.exited[id]
	return silent, ok && now.Sub(exited) < freeingTime
}
