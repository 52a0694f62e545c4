package queues

import (
	"cmp"
	"fmt"

	"github.com/polylog-mq/polylog/internal/broker/deadletter"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// SettleAnnotated is Settle for one lease, with Release, ReleaseCounted or Reject. It also replaces the
// record's annotations, which are opaque; empty ones remove them. Later deliveries have them in
// Delivery.Annotations, and a dead letter in deadletter.HeaderAnnotations. The slice is not retained.
//
// done may be nil. After these errors, the outcome is committed and the record keeps its earlier
// annotations: ErrAnnotationsFull, and ErrInvalidArgument for more than MaxAnnotations bytes. The
// other errors are those of Settle.
func (x *Queues) SettleAnnotated(s *Session, v Outcome, id LeaseID, annotations []byte, done func(error)) {
	ids := []LeaseID{id}
	switch q := x.shardOf(id.Partition); {
	case q == nil:
		x.Settle(s, v, ids, done)
	case len(annotations) > MaxAnnotations:
		refusal := fmt.Errorf("%w: annotations of %d bytes exceed the limit of %d", route.ErrInvalidArgument, len(annotations), MaxAnnotations)
		x.Settle(s, v, ids, withRefusal(done, refusal))
	default:
		own := append([]byte{}, annotations...)
		q.shard.Post(func() { q.forwarder.settle(s, v, ids, own, done) })
	}
}

// withRefusal wraps done, which may be nil, so that it receives refusal in place of success.
func withRefusal(done func(error), refusal error) func(error) {
	if done == nil {
		return nil
	}
	return func(err error) { done(cmp.Or(err, refusal)) }
}

// annotate replaces the annotations of the one record that a session is about to settle, and retains
// them. It reports false if the shard has no room for them. Nil annotations change nothing.
func (q *shardQueues) annotate(s *Session, ids []LeaseID, annotations []byte) bool {
	if annotations == nil || len(ids) != 1 {
		return true
	}
	d := q.dispatcherOf(ids[0].Partition)
	if d == nil || d.holders[s.number] == nil {
		return true
	}
	return d.Annotate(&d.holders[s.number].Holder, ids[0], annotations, q.annotationBytes())
}

// annotationBytes returns the size of the shard's annotations, including those on their way to the log.
func (q *shardQueues) annotationBytes() int {
	n := q.state.AnnotationBytes()
	for _, d := range q.dirty {
		n += d.UnreportedAnnotationBytes()
	}
	for _, r := range q.inLog {
		for i := range r.changes {
			n += r.changes[i].AnnotationBytes()
		}
	}
	return n
}

// annotated returns a record of the queue as it leaves for another queue: with its annotations in a header.
func (d *dispatcher) annotated(r *record.Record) *record.Record {
	return deadletter.WithAnnotations(r, d.Annotations(r.Offset))
}
