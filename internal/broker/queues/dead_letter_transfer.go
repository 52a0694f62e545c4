package queues

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/deadletter"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/removal"
	"github.com/polylog-mq/polylog/internal/state/lease"
	"github.com/polylog-mq/polylog/internal/store"
)

// deadLetterTransfer moves a batch of a queue's dead letters, in the order in which they were
// dead-lettered: first to targets in other shards, then, once they have arrived, to targets in
// the queue's own shard, where the same command settles them. After any failure the whole
// transfer is retried.
type deadLetterTransfer struct {
	d      *dispatcher
	deaths []lease.Dead
	sizes  []int64
	// deliveries says what has become of each dead letter so far.
	deliveries []lease.Delivery
	// first has the targets of the first dead letter that is still in the log.
	first *shard.Letter
	moves map[record.ShardID]*move
	own   *move
	// unanswered is how many shards have not answered.
	unanswered int
	err        error
}

// errTargetUndefined holds back dead letters for a queue that its shard does not have yet.
// Apply would treat the queue as deleted and drop them.
var errTargetUndefined = errors.New("a target is still being created")

// transferDead begins the next transfer, unless one is under way.
func (d *dispatcher) transferDead() {
	if d.transferring || d.closed || d.Set().DeadLettering() == 0 || !d.q.shard.Leads() {
		return
	}
	if d.part.Topic() == nil {
		return // shardQueues.Named resumes once the topic is known
	}
	if d.awaitsDefinitions() {
		return
	}
	t := &deadLetterTransfer{
		d:     d,
		moves: map[record.ShardID]*move{},
		own:   &move{source: d.part.ID(), settles: true, counted: d.q.state.Accounting()},
	}
	var read readBuffer
	total := 0
	for _, dead := range d.Set().Deaths(0, maxDeadLetters) {
		if d.Set().Settled(dead.Offset) { // a client has deleted it just as it was dead-lettered, and the log may lack it by now
			t.deaths = append(t.deaths, dead)
			t.sizes = append(t.sizes, 0)
			t.deliveries = append(t.deliveries, lease.Delivery{Outcome: removal.Dropped})
			continue
		}
		rec, err := d.queue.readOne(&read, dead.Offset)
		if err != nil {
			if len(t.deaths) == 0 { // otherwise the next transfer starts with this record
				d.deadReadFailed(dead.Offset, err)
			}
			break
		}
		n, err := t.add(dead, rec)
		if err != nil && len(t.deaths) == 0 {
			d.holdRefused(dead.Offset, err)
		}
		total += n
		if err != nil || total > transferBytes {
			break
		}
	}
	read.release()
	if len(t.deaths) == 0 {
		return
	}
	d.transferring, d.refusalLogged = true, false
	if t.err != nil {
		t.retry(t.err)
		return
	}
	t.send()
}

// awaitsDefinitions reports whether the node may still lack the targets of dead letters, or their
// exchanges and bindings. Transfers then pause until it has them.
func (d *dispatcher) awaitsDefinitions() bool {
	node := d.q.all.node
	if node.HasDefinitions() {
		return false
	}
	if !d.transferring {
		d.transferring = true
		node.AfterDefinitions(d.resumeTransfers)
	}
	return true
}

// deadReadFailed arranges another attempt to read the oldest dead letter.
func (d *dispatcher) deadReadFailed(o record.Offset, err error) {
	if !errors.Is(err, store.ErrCold) {
		d.readFailed(o, err)
		return
	}
	d.transferring = true
	store.WhenLoaded(err, d.resumeTransfers)
}

// errOtherTargets ends a transfer before a dead letter that must go in the next one; see shard.Letter.MayFollow.
var errOtherTargets = errors.New("the dead letter has other targets than the earlier ones")

// add adds a dead letter to the transfer and returns its size, or why it is refused. rec is nil
// if the log no longer has the record.
func (t *deadLetterTransfer) add(dead lease.Dead, rec *bufferedRecord) (int, error) {
	d := t.d
	settings := d.Set().Settings()
	undelivered := settings.Undelivered()
	if rec == nil {
		t.deaths, t.sizes, t.deliveries = append(t.deaths, dead), append(t.sizes, 0), append(t.deliveries, undelivered)
		return 0, nil
	}
	letter, err := d.buildDeadLetter(d.annotated(&rec.record), dead)
	if err != nil {
		return 0, err
	}
	route := &shard.Letter{To: partitionsOf(letter.targets), AtLeastOnce: d.queue.atLeastOnce(settings)}
	t.first = cmp.Or(t.first, route)
	if !route.MayFollow(t.first) {
		return 0, errOtherTargets
	}
	switch {
	case route.AtLeastOnce || dead.Reason == lease.Moved:
		undelivered = lease.Delivery{}
	case fault.On(fault.UnroutableCountsAsDelivered):
		undelivered = lease.DeliveredTo(0)
	}
	var size int64
	if dead.Reason == lease.DeliveryLimit {
		size = int64(len(rec.record.Value))
	}
	t.deaths, t.sizes, t.deliveries = append(t.deaths, dead), append(t.sizes, size), append(t.deliveries, undelivered)
	for _, q := range letter.targets {
		if q.part.Undefined() {
			t.err = errTargetUndefined
		}
		m, number := t.own, dead.Number
		if id := q.part.Shard(); id != d.part.Shard() {
			m, number = t.moves[id], d.q.shard.LetterNumber(number)
			if m == nil {
				m = &move{source: d.part.ID(), counted: t.own.counted}
				t.moves[id] = m
			}
		}
		m.add(len(t.deaths)-1, number, letter, q, deadletter.PriorityOf(&rec.record, rec.priority))
	}
	return len(letter.batch), nil
}

func partitionsOf(queues []*Queue) (parts []*shard.Partition) {
	for _, q := range queues {
		parts = append(parts, q.part)
	}
	return parts
}

// buildDeadLetter builds the dead letter for a record, finds its targets and checks it
// against them.
func (d *dispatcher) buildDeadLetter(rec *record.Record, dead lease.Dead) (*checkedLetter, error) {
	if dead.Reason == lease.Moved {
		return d.drainedRecord(rec)
	}
	out, targets, err := deadLetter(d.router(), d.queue, d.Set().Settings(), rec, dead.Reason, d.Set().FirstLeased(dead.Offset), d.q.now)
	if err != nil {
		return nil, err
	}
	return checkLetter(&out, targets)
}

// deadLetter returns the record to publish to the dead-letter exchange for rec, and the queues
// that the exchange routes it to. Without any, it fails if the dead letter has to wait for one.
func deadLetter(
	router *Router, from *Queue, settings *lease.Settings, rec *record.Record, why lease.Reason, firstTimedLease, now record.LogTime,
) (out record.Record, targets []*Queue, err error) {
	history, err := deadletter.Deaths(rec)
	if err != nil {
		history = nil // a client's header of the same name must not block the record
	}
	exchange, _ := rec.Headers.Get(deadletter.HeaderExchange)
	at := deadletter.AddressOf(rec, history, from.Name())
	first := int64(0)
	if why == lease.ReceiveLimit {
		first = cmp.Or(deadletter.FirstReceive(history, from.Name()), int64(firstTimedLease))
	}
	history = deadletter.AddDeath(history, deadletter.Death{
		Queue: from.Name(), Reason: why.String(), Count: 1, Time: int64(now), FirstReceive: first,
		Exchange: string(exchange), Keys: append([]string{string(at.Key)}, at.Copies...), Rekeyed: !settings.KeepKeys,
	})
	if !settings.KeepKeys {
		at.Key, at.Copies, at.Blind = []byte(settings.DeadLetterKey), nil, nil
	}
	router.Properties(func(name string) []byte { return propertyOf(rec, name) })
	routes, err := routeLetter(router, &at, settings)
	if err != nil {
		return out, nil, from.withoutTarget(settings, "does not exist")
	}
	if routes.Selection != nil {
		if routes.Queues, err = router.queues.sns.Unwrapped(routes.Selection, rec); err != nil {
			return out, nil, err
		}
	}
	for _, q := range routes.Queues {
		if why == lease.Rejected || why == lease.ReceiveLimit || !deadletter.Cycles(history, q.Name()) {
			targets = append(targets, q)
		}
	}
	if len(targets) == 0 {
		return out, nil, from.withoutTarget(settings, "routes it to no queue, or only in a cycle")
	}
	out, err = deadletter.Letter(rec, history, []byte(settings.DeadLetterExchange), at.Key)
	if err != nil {
		return out, nil, err
	}
	if settings.ReceiveLimit > 0 {
		out = deadletter.WithOrigin(&out, from.part.ID(), rec.Offset)
	}
	return out, targets, nil
}

// propertyOf returns an AMQP property from a record's headers.
func propertyOf(r *record.Record, name string) []byte {
	value, _ := r.Headers.Get(strings.ReplaceAll(name, "_", "-"))
	return value
}

func (d *dispatcher) router() *Router {
	if d.deadRouter == nil {
		d.deadRouter = d.q.all.NewRouter(d.queue.Tenant())
		d.deadRouter.Inside()
	}
	return d.deadRouter
}

// routeLetter returns a dead letter's target queues.
func routeLetter(router *Router, a *deadletter.Address, s *lease.Settings) (Routes, error) {
	exchange := []byte(s.DeadLetterExchange)
	keys := [][]byte{a.Key}
	for _, further := range [...][]string{a.Copies, a.Blind} {
		for _, key := range further {
			keys = append(keys, []byte(key))
		}
	}
	return router.RouteAll(exchange, keys, a.Headers)
}

// readOne reads one record of any priority through a buffer; nil if it does not exist. It
// returns store.ErrCold instead of waiting for the bucket.
func (q *Queue) readOne(buffer *readBuffer, o record.Offset) (*bufferedRecord, error) {
	f, known := buffer.seek(o)
	if !known {
		buffer.release()
		l := readRequest{from: o, limit: q.part.LastReplica().HighWatermark(), size: 1, noWait: true}
		if err := l.readInto(buffer, q); err != nil {
			return nil, err
		}
		f, _ = buffer.seek(o)
	}
	if f != nil && f.record.Offset != o {
		f = nil
	}
	return f, nil
}

// send starts the transfer with the moves to other shards.
func (t *deadLetterTransfer) send() {
	t.unanswered = 1
	for _, id := range shard.SortedKeys(t.moves) {
		t.unanswered++
		m := t.moves[id]
		t.d.q.shard.Proposer(id).ProposeOwn(m.kind(), m.appendTo(nil), func(result any, err error) {
			t.d.q.shard.Post(func() {
				m.noteArrivals(result, t.deliveries) // after an error the transfer is discarded
				t.answered(err)
			})
		})
	}
	t.answered(nil)
}

// answered records another shard's answer, and after the last one proposes the move that
// settles the dead letters.
func (t *deadLetterTransfer) answered(err error) {
	t.err = errors.Join(t.err, err)
	t.unanswered--
	if t.unanswered > 0 || t.d.closed {
		return
	}
	if t.err != nil {
		t.retry(t.err)
		return
	}
	// A dead letter without a target in this shard is still settled, in order.
	own := t.own
	arrived := own.letters
	own.letters = make([]movedLetter, 0, len(t.deaths))
	for i, dead := range t.deaths {
		l := movedLetter{index: i, number: dead.Number}
		if len(arrived) > 0 && arrived[0].number == dead.Number {
			l, arrived = arrived[0], arrived[1:]
		}
		l.bytes, l.delivery = t.sizes[i], t.deliveries[i]
		own.letters = append(own.letters, l)
	}
	t.d.q.shard.ProposeOwn(own.kind(), own.appendTo(nil), func(result any, err error) {
		own.noteArrivals(result, t.deliveries)
		switch {
		case t.d.closed:
		case err != nil:
			t.retry(err)
		case own.counted && slices.Contains(t.deliveries, lease.Delivery{}):
			t.retry(errTargetDeleted)
		default:
			t.d.logUndeliverable(t.deliveries)
			t.d.transferring = false
			t.d.workNow()
		}
	})
}

// retry retries the transfer after a delay.
func (t *deadLetterTransfer) retry(err error) {
	d := t.d
	d.q.log.Debug("dead letters will be sent again", "partition", d.part.ID(), "reason", err)
	d.retryTransfer(shard.ResendDelay)
}

// retryTransfer waits for the given delay, then ends the current transfer and starts the next
// one.
func (d *dispatcher) retryTransfer(after time.Duration) {
	d.notifyAllWaiters()
	d.q.clock.AfterFunc(after, d.resumeTransfers)
}

// resumeTransfers ends the current transfer and starts the next one. Any goroutine may call it.
func (d *dispatcher) resumeTransfers() {
	d.q.shard.Post(func() {
		d.transferring = false
		d.workNow()
	})
}

// Rejected implements shard.Gate. It dead-letters the records of a batch that the full queue
// rejected, if its settings say so. They were never in the queue, so a failed publish loses
// them.
func (d *dispatcher) Rejected(batch []byte) {
	settings := d.Set().Settings()
	if d.closed || !settings.DeadLetter || settings.Overflow != lease.RejectPublishDeadLetter {
		return
	}
	err := record.Records(batch, func(rec record.Record) error {
		letter, err := d.buildDeadLetter(&rec, lease.Dead{Reason: lease.MaxLength})
		if err == nil && len(letter.targets) > 0 {
			d.q.all.Publish(&Publish{
				Batch:   letter.batch,
				Targets: letter.targets,
				Info:    BatchInfo{Bytes: letter.bodySize},
				Schemas: shard.SkipSchemas,
				Done:    func(*Publish) {},
			})
		}
		if errors.Is(err, errNoTarget) { // the publisher has been refused, and still has the message
			return nil
		}
		return err
	})
	if err != nil {
		d.q.log.Error("a refused record cannot be dead-lettered", "partition", d.part.ID(), "reason", err)
	}
}
