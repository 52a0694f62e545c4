package queues

import (
	"errors"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/deadletter"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/filterpolicy"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/lease"
	"github.com/polylog-mq/polylog/internal/store"
)

// A dead letter is checked like any other write. If a target queue refuses it, the dead letter
// stays in its source queue and is retried until a change of the target or of the route lets it
// through. Later dead letters of the source queue wait behind it, because targets accept dead
// letters only in order.

// refusedDelay is how long a refused dead letter waits before it is offered again.
const refusedDelay = time.Second

// checkedLetter is a dead letter that all its targets accept. Only checkLetter creates one, and
// move.add accepts only this type, so no unchecked dead letter is moved.
type checkedLetter struct {
	batch    []byte
	bodySize int64
	targets  []*Queue
}

// checkLetter encodes a dead letter, or returns why one of its targets refuses it.
func checkLetter(r *record.Record, targets []*Queue) (*checkedLetter, error) {
	batch, err := BatchOf(*r)
	if err != nil {
		return nil, err
	}
	for _, q := range targets {
		if err := q.part.CheckCopy(batch); err != nil {
			return nil, err
		}
	}
	return &checkedLetter{batch, int64(len(r.Value)), targets}, nil
}

// costlyDelay is refusedDelay for a dead letter that is too costly to filter: each attempt occupies the
// shard's loop.
const costlyDelay = time.Minute

// holdRefused pauses the transfers of a queue whose oldest dead letter was refused.
func (d *dispatcher) holdRefused(offset record.Offset, refusal error) {
	if !d.refusalLogged {
		d.q.log.Warn("a dead letter stays in its queue", "tenant", d.queue.Tenant(), "queue", d.queue.Name(), "offset", offset, "reason", refusal)
	}
	d.transferring, d.refusalLogged = true, true
	if errors.Is(refusal, filterpolicy.ErrTooCostly) {
		d.retryTransfer(costlyDelay)
		return
	}
	d.retryTransfer(refusedDelay)
}

// DeadLetterRefusal tells done whether the queue's oldest dead letter is stuck. It works on any node.
// done and the errors are as for shard.Node.Query.
func (q *Queue) DeadLetterRefusal(done func(Refusal, error)) {
	x := &refusalQuery{queues: q.owner.all, id: q.ID()}
	x.queues.node.Query(q.part.Shard(), x, shard.Recent, func(err error) { done(x.Refusal, err) })
}

// findRefusal passes done the fields of a Refusal. Every replica can find them, since it has the
// records and the routes. done is called on the shard's loop or on a background goroutine.
func (q *Queue) findRefusal(done func(waiting int64, reason error)) {
	q.owner.shard.Post(func() {
		if q.set == nil || q.Deleted() || q.set.DeadLettering() == 0 || q.Topic() == nil {
			done(0, nil)
			return
		}
		dead, settings := q.set.Deaths(0, 1)[0], *q.set.Settings()
		if dead.Reason == lease.Moved { // a record moved by a drain is never stuck; see drainedRecord
			done(0, nil)
			return
		}
		waiting, firstTimedLease, annotations := q.set.DeadLettering(), q.set.FirstLeased(dead.Offset), q.set.Annotations(dead.Offset)
		q.owner.shard.RunRead(q.part, func() { done(waiting, q.checkDead(dead, firstTimedLease, annotations, &settings)) })
	})
}

// checkDead reads a dead letter and checks it against its present targets. It may wait for
// the disk. A record that is still being loaded from the bucket is not stuck.
func (q *Queue) checkDead(dead lease.Dead, firstTimedLease record.LogTime, annotations []byte, settings *lease.Settings) error {
	var buffer readBuffer
	defer buffer.release()
	rec, err := q.readOne(&buffer, dead.Offset)
	if errors.Is(err, store.ErrCold) {
		return nil
	}
	if rec == nil {
		return err
	}
	x := q.owner.all
	router := x.NewRouter(q.Tenant())
	router.Inside()
	annotated := deadletter.WithAnnotations(&rec.record, annotations)
	out, targets, err := deadLetter(router, q, settings, annotated, dead.Reason,
		firstTimedLease, record.LogTime(x.node.Clock.Now().UnixMilli()))
	if err == nil {
		_, err = checkLetter(&out, targets)
	}
	return err
}
