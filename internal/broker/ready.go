package broker

import (
	"math"
	"sync"

	"github.com/polylog-mq/polylog/internal/record"
)

// incarnationStep is a pseudo-group that readiness waits for: it counts as having a leader once
// the node has registered its incarnation.
const incarnationStep = record.ShardID(math.MaxUint32)

// readiness tracks the groups that the node knew at its start and that have had no leader yet.
type readiness struct {
	mu      sync.Mutex
	waiting map[record.ShardID]bool
	done    chan struct{}
}

// expect is called once, before the host runs.
func (r *readiness) expect(groups []record.ShardID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.waiting = map[record.ShardID]bool{}
	for _, id := range groups {
		r.waiting[id] = true
	}
}

// led records that a group has a leader.
func (r *readiness) led(id record.ShardID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.waiting[id] {
		return
	}
	delete(r.waiting, id)
	if len(r.waiting) == 0 {
		close(r.done)
	}
}
