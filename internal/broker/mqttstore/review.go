package mqttstore

import (
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/item"
)

// review finds the disconnected sessions of a shard whose users lack the rights to keep them. It reads all sessions
// after a change of rights, and each session that is released, whose owner may have seen older rights.
type review struct {
	// accessVersion is Metadata.AccessVersion when the latest pass over all sessions began.
	accessVersion uint64
	// pending holds the sessions that have not been checked yet, and refused those that the sweep must release.
	pending map[item.Key]*item.Item
	refused map[item.Key]struct{}
}

func newReview(accessVersion uint64) review {
	return review{accessVersion: accessVersion, pending: map[item.Key]*item.Item{}, refused: map[item.Key]struct{}{}}
}

// reviewSessions checks up to reviewBatch sessions of each shard that this node leads. Checks can compile patterns, so
// they run outside the loops and sweep.mu.
func (x *Store) reviewSessions() {
	for _, id := range x.node.Shards() {
		for k, i := range x.nextToReview(id) {
			if e, err := decodeEntry(i); err == nil && !e.owned() && x.lacksRights(k, &e) {
				x.sweep.refuse(id, k)
			}
		}
	}
}

// nextToReview removes a batch from a shard's pending sessions. A pass ends before the next one starts, which bounds
// the work however often rights change.
func (x *Store) nextToReview(id record.ShardID) map[item.Key]*item.Item {
	w := &x.sweep
	w.mu.Lock()
	defer w.mu.Unlock()
	l := w.led[id]
	if l == nil {
		return nil
	}
	batch := map[item.Key]*item.Item{}
	for k, i := range l.pending {
		if len(batch) == reviewBatch {
			break
		}
		batch[k] = i
		delete(l.pending, k)
	}
	if version := x.meta.AccessVersion(); version != l.accessVersion && len(l.pending) == 0 {
		l.accessVersion, l.pending = version, x.items.LocalItems(id, sessionTable)
	}
	return batch
}

// refuse has the sweep release a session.
func (w *sweep) refuse(id record.ShardID, k item.Key) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if l := w.led[id]; l != nil {
		l.refused[k] = struct{}{}
	}
}

// dismiss undoes refuse for a session that has changed or expired, or whose user has regained the rights.
func (w *sweep) dismiss(id record.ShardID, k item.Key) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if l := w.led[id]; l != nil {
		delete(l.refused, k)
	}
}
