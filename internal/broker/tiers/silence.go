package tiers

import (
	"errors"
	"time"

	"github.com/polylog-mq/polylog/internal/store/bucket"
)

// A call that takes long may be a large transfer, or the bucket may be frozen. So when no call has
// succeeded for a while, the node reads the marker, which is small. If that has no success either,
// the bucket counts as failing, long before any call times out.

// Watch returns a bucket whose calls count towards Status.Err. It must be the cluster's bucket.
func (t *Tiers) Watch(b bucket.Bucket) bucket.Bucket { return t.watch.Wrap(b) }

// watchCalls runs at each tick. It counts ticks instead of time, so that a node which was frozen
// itself does not blame the bucket.
func (t *Tiers) watchCalls() {
	waited, _ := t.watch.Waiting()
	t.mu.Lock()
	l := &t.location
	l.slowTicks++
	if waited < probeAfter {
		l.slowTicks = 0
	}
	if l.slowTicks == 1 {
		l.check.at = 0
	}
	_, err := t.silence()
	t.mu.Unlock()
	if err != nil && t.node.Cold != nil {
		t.node.Cold.Interrupt(err)
	}
}

// silence returns bucket.ErrSilent and its duration, or 0 and nil. The caller holds t.mu.
func (t *Tiers) silence() (time.Duration, error) {
	waited, err := t.watch.Waiting()
	if t.location.slowTicks <= probeTicks || waited < probeAfter || !errors.Is(err, bucket.ErrSilent) {
		return 0, nil
	}
	return waited, err
}
