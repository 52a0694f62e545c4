package broker

import (
	"math"
	"sync"

	"github.com/polylog-mq/polylog/internal/record"
)

// incarnationStep is a pseudo-group that readiness waits for: it counts as having a leader once
// the node has registered its incarnation.
const incarnationStep = record.ShardID(math.MaxUint32)

// readiness counts the groups that have no leader yet.
type readiness struct {
	mu    sync.Mutex
	led   map[record.ShardID]bool
	want  int
	ready bool
	done  chan struct{}
}

func (r *readiness) expect(groups int) { r.update(0, groups, false) }

// update records that a group has a leader.
func (r *readiness) update(id record.ShardID, want int, led bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.led == nil {
		r.led = map[record.ShardID]bool{}
	}
	if want > 0 {
		r.want = want
	}
	if led {
		r.led[id] = true
	}
	if !r.ready && r.want > 0 && len(r.led) == r.want {
		r.ready = true
		close(r.done)
	}
}
