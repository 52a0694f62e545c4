package connect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/broker/guard"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// queueRun implements plugin.QueueTask. The queue keeps all progress, so the task commits only its
// report, its counts, and the records for a dead-letter topic.
type queueRun struct {
	*run
	session  *queues.Session
	consumer *queues.Consumer
	// held has the leases of the messages that the connector has, and heldBytes their size.
	held      map[*plugin.SinkRecord]queues.LeaseID
	heldBytes int
	// settled has the leases by outcome, until flush sends them to the queue.
	settled [len(queueOutcomes)][]queues.LeaseID
	// letters is the dead-letter topic, or nil. lettered has the held messages whose dead letters wait for a commit.
	letters  *target
	lettered []*plugin.SinkRecord
	// failure is set by a bad message that may not be skipped. It ends the run at the next Receive or Sleep.
	failure error
	// uncounted is set while counts wait for a commit. countedAt is the monotonic time when one was last asked for.
	uncounted bool
	countedAt time.Duration

	// task.mu guards the remaining fields, which the queue's shard changes too.

	// arrived holds the deliveries that Receive has not returned.
	arrived []queues.Delivery
	// credit is never above the consumer's credit plus the deliveries that are on their way.
	credit int
	// cancelled is why the queue has ended the consumer.
	cancelled error
}

var queueOutcomes = [...]queues.Outcome{
	plugin.Ack: queues.Accept, plugin.Retry: queues.ReleaseCounted, plugin.Release: queues.Release, plugin.DeadLetter: queues.Reject,
}

func (r *run) runQueue(ctx context.Context, sink plugin.QueueSink) error {
	queue := r.task.queue
	q := &queueRun{run: r, session: r.task.service.broker.Queues.OpenSession(), held: map[*plugin.SinkRecord]queues.LeaseID{}}
	defer q.close()
	if err := queue.CheckLock(q.session); err != nil {
		return err
	}
	var err error
	if q.letters, err = r.deadLetterTopic(ctx); err != nil {
		return err
	}
	mayRead := func() error { return q.task.authorize(access.Consume, queue.Name()) }
	spec := &queues.ConsumerSpec{
		Session: q.session, Guard: guard.New(q.task.service.broker.Metadata, mayRead), Deliver: q.deliver, Cancelled: q.cancel,
	}
	type attached struct {
		consumer *queues.Consumer
		err      error
	}
	result, err := call(ctx, r, func(done func(attached)) {
		queue.Consume(spec, func(c *queues.Consumer, err error) { done(attached{c, err}) })
	})
	if err != nil {
		return err
	} else if result.err != nil {
		return q.interrupted(result.err)
	}
	q.consumer = result.consumer
	return sink.RunQueue(ctx, q)
}

// close returns all messages before it ends the session, whose end would count as a failed attempt of each.
func (q *queueRun) close() {
	if q.consumer == nil {
		q.session.Close(nil)
		return
	}
	// The order of a map would make a simulated run unrepeatable.
	for _, m := range slices.SortedFunc(maps.Keys(q.held), func(a, b *plugin.SinkRecord) int {
		return cmp.Compare(a.Raw.Offset, b.Raw.Offset)
	}) {
		q.end(m, plugin.Release)
	}
	q.suspend()
	q.consumer.Cancel(func() {
		q.releaseArrived() // deliveries that were on their way
		q.session.Close(nil)
	})
}

// interrupted returns the error for a consumer that the queue has refused or ended.
func (q *queueRun) interrupted(cause error) error {
	if errors.Is(cause, access.ErrDenied) {
		return cause
	}
	return plugin.Temporary(fmt.Errorf("consuming the queue %q: %w", q.task.queue.Name(), cause))
}

func (q *queueRun) deliver(deliveries []queues.Delivery) {
	defer q.task.notify()
	q.task.mu.Lock()
	defer q.task.mu.Unlock()
	for _, d := range deliveries {
		d.Record = d.Record.Clone()
		q.arrived = append(q.arrived, d)
	}
	q.credit = max(q.credit-len(deliveries), 0)
}

func (q *queueRun) cancel(reason error) {
	defer q.task.notify()
	q.task.mu.Lock()
	defer q.task.mu.Unlock()
	q.cancelled = reason
}

func (q *queueRun) Queue() (name string, id [16]byte) {
	return q.task.queue.Name(), q.task.queue.Topic().UUID
}

func (q *queueRun) Receive(ctx context.Context, limit int, wait time.Duration) ([]*plugin.SinkRecord, error) {
	if err := q.finishRejections(ctx); err != nil {
		return nil, err
	}
	q.flush()
	room := max(limit-len(q.held), 0)
	if q.heldBytes >= maxHeldBytes {
		room = 0
	}
	q.grant(min(room, maxCredit))
	if _, err := q.await(ctx, max(wait, 0), func(*shared) bool { return q.cancelled != nil || room > 0 && len(q.arrived) > 0 }); err != nil {
		return nil, err
	}
	name := q.task.queue.Name()
	deliveries, err := q.take(room)
	if err != nil {
		return nil, q.interrupted(err)
	}
	messages := make([]*plugin.SinkRecord, len(deliveries))
	for i := range deliveries {
		m := &plugin.SinkRecord{Raw: deliveries[i].Record}
		messages[i], q.held[m] = m, deliveries[i].Lease
		q.heldBytes += m.Raw.MaxSize()
	}
	if err := q.addEntryIDs(ctx, messages); err != nil {
		return nil, err
	}
	q.pipeline.arena = data.Arena{} // earlier messages still use the old one
	kept := messages[:0]
	for _, m := range messages {
		keep, err := q.pipeline.decode(m, &m.Raw, name, 0)
		switch bad, is := errors.AsType[*recordError](err); {
		case is:
			q.deadLetter(m, bad)
		case err != nil:
			return nil, err
		case keep:
			kept = append(kept, m)
		default:
			q.end(m, plugin.Ack)
		}
	}
	return kept, q.finishRejections(ctx)
}

// grant raises the credit, so that the given number of messages can wait for Receive.
func (q *queueRun) grant(want int) {
	q.task.mu.Lock()
	more := max(want-len(q.arrived)-q.credit, 0)
	q.credit += more
	q.task.mu.Unlock()
	if more > 0 {
		q.consumer.Grant(int32(more))
	}
}

// take removes at most n deliveries from those that have arrived.
func (q *queueRun) take(n int) ([]queues.Delivery, error) {
	q.task.mu.Lock()
	defer q.task.mu.Unlock()
	if q.cancelled != nil {
		return nil, q.cancelled
	}
	taken := slices.Clone(q.arrived[:min(n, len(q.arrived))])
	q.arrived = slices.Delete(q.arrived, 0, len(taken))
	return taken, nil
}

// Sleep leaves the queue's messages to other consumers, and out of reach of the consumer timeout.
func (q *queueRun) Sleep(ctx context.Context, d time.Duration) error {
	if err := q.finishRejections(ctx); err != nil {
		return err
	}
	q.suspend()
	return q.run.Sleep(ctx, d)
}

// suspend withdraws the credit, and returns the messages that the connector has not seen.
func (q *queueRun) suspend() {
	q.consumer.Limit(0)
	q.flush()
	q.releaseArrived()
}

// releaseArrived may be called from any goroutine, once the consumer has no credit.
func (q *queueRun) releaseArrived() {
	q.task.mu.Lock()
	leases := make([]queues.LeaseID, len(q.arrived))
	for i := range q.arrived {
		leases[i] = q.arrived[i].Lease
	}
	q.arrived, q.credit = nil, 0
	q.task.mu.Unlock()
	q.task.service.broker.Queues.Settle(q.session, queues.Release, leases, nil)
}

func (q *queueRun) Settle(m *plugin.SinkRecord, outcome plugin.Outcome, cause error) {
	if outcome == plugin.DeadLetter {
		q.deadLetter(m, &recordError{"TASK_PUT", q.class.Names[0], cause})
		return
	}
	q.end(m, outcome)
	if outcome == plugin.Ack {
		q.count(countRecords)
	}
}

// deadLetter gives up a message: to the connector's dead-letter topic, or else to the queue's target. Without
// either the queue would drop it, which only errors.tolerance may allow.
func (q *queueRun) deadLetter(m *plugin.SinkRecord, cause *recordError) {
	name := q.task.queue.Name()
	message := fmt.Sprintf("offset %d of the queue %q", m.Raw.Offset, name)
	switch {
	case q.letters != nil:
		q.addLetter(q.letters, &plugin.Partition{Topic: name}, &m.Raw, cause)
		q.hand(change{kind: rejectMessage})
		q.lettered = append(q.lettered, m)
	case q.pipeline.tolerant || q.task.queue.Settings().DeadLetter:
		q.end(m, plugin.DeadLetter)
	default: // the message stays held, and returns to the queue when the run ends
		if q.failure == nil {
			q.failure = fmt.Errorf("%s: %s. %s, or give the queue a dead-letter target", message, cause.Error(), howToSkip)
		}
		return
	}
	q.count(countRejected)
	q.noteRejection(message, cause)
}

// finishRejections acknowledges the messages in lettered, once their dead letters are committed. It returns
// the error of a message that fails the connector.
func (q *queueRun) finishRejections(ctx context.Context) error {
	if len(q.lettered) > 0 {
		if err := q.Commit(ctx); err != nil {
			return err
		}
	}
	for _, m := range q.lettered {
		q.end(m, plugin.Ack)
	}
	q.lettered = nil
	return q.failure
}

func (q *queueRun) end(m *plugin.SinkRecord, outcome plugin.Outcome) {
	q.settled[outcome] = append(q.settled[outcome], q.held[m])
	q.heldBytes -= m.Raw.MaxSize()
	delete(q.held, m)
}

func (q *queueRun) count(counter int) {
	q.task.mu.Lock()
	defer q.task.mu.Unlock()
	q.task.shared.counted[counter]++
	q.uncounted = true
}

// flush sends the outcomes to the queue. If one is lost, its message is delivered again.
func (q *queueRun) flush() {
	for outcome, leases := range q.settled {
		if len(leases) > 0 {
			q.task.service.broker.Queues.Settle(q.session, queueOutcomes[outcome], leases, nil)
			q.settled[outcome] = leases[:0]
		}
	}
	if now := q.Mono(); q.uncounted && now-q.countedAt >= countInterval {
		q.uncounted, q.countedAt = false, now
		q.task.update(func(s *shared) { s.reportChanged = true })
	}
}
