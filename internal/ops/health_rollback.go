package ops

import (
	"fmt"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/ops/health"
	"github.com/polylog-mq/polylog/internal/record"
)

// RollbackWatch looks for a sign that a single node has started on an older state of its data: a reader that continues
// beyond the end of a partition. It watches for health.LossTime after Begin, because a later reader is more likely to have
// chosen its offset. The zero value watches nothing. It is safe for concurrent use.
type RollbackWatch struct {
	mu    sync.Mutex
	began time.Time
	// ends has the partitions that existed at the start. Readers of a topic that is created again are ahead of it too.
	ends map[record.PartitionID]startEnd
	sign RollbackSign
}

// RollbackSign describes the first such reader. Text is "" if there was none.
type RollbackSign struct {
	Text string    `json:"text"`
	At   time.Time `json:"at"`
}

// startEnd is where a partition ended when the node started.
type startEnd struct {
	topic  string
	number int
	end    record.Offset
}

// Begin starts the watch. No client or job may have written yet.
func (w *RollbackWatch) Begin(b *broker.Broker, now time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.began, w.ends = now, map[record.PartitionID]startEnd{}
	for tenant := range b.Metadata.Tenants() {
		for t := range b.Metadata.TopicsOf(tenant) {
			for i, p := range t.Partitions {
				bounds, _ := p.LastBounds() // a partition that its shard has yet to create is empty
				w.ends[p.ID()] = startEnd{t.Name, i, bounds.High}
			}
		}
	}
}

// Status reports whether the watch is still running, and returns its sign, so that both can outlast a restart.
func (w *RollbackWatch) Status(now time.Time) (watching bool, sign RollbackSign) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.ends) > 0 && now.Sub(w.began) < health.LossTime, w.sign
}

// Restore takes the sign from before a restart.
func (w *RollbackWatch) Restore(sign RollbackSign) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.sign = sign
}

// ReadBeyondEnd notes that a reader has asked for an offset beyond a partition's end. It returns the warning if that is
// the first sign, and otherwise "".
func (w *RollbackWatch) ReadBeyondEnd(p record.PartitionID, offset record.Offset, now time.Time) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	at, watched := w.ends[p]
	if !watched || now.Sub(w.began) >= health.LossTime {
		return ""
	}
	w.ends, w.sign.At = nil, now
	w.sign.Text = fmt.Sprintf("this node may have started on an older copy of its data: a reader has asked for offset %d of partition %d of %q, "+
		"which ended at %d. If so, offsets are assigned again, and the readers of all topics must be moved back; see 'polylog manual operate/recovery'",
		offset, at.number, at.topic, at.end)
	return w.sign.Text
}
