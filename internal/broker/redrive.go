package broker

import (
	"sync"

	"github.com/polylog-mq/polylog/internal/broker/deadletter"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/record"
)

// redriveChains is how many messages a redrive has in flight.
const redriveChains = 64

// redrive is a Redrive under way. It runs redriveChains concurrent chains of callbacks, each of
// which moves one message at a time: get, publish, settle.
type redrive struct {
	b       *Broker
	from    *queues.Queue
	to      *queues.Queue
	session *queues.Session
	done    func(moved int64, err error)

	mu     sync.Mutex
	left   int64 // messages still to move
	moved  int64
	chains int
	err    error
}

// Redrive moves up to max ready messages from one queue to the end of another, and answers how
// many it moved. If max is 0, the limit is the number ready at the call. If the target is a
// topic, TargetOf chooses the partition. A message is settled in the source once it is
// committed in the target, so a crash in between can duplicate it but not lose it. Several are
// in flight at a time, and their order is not kept. Errors as for Get and Publish.
func (b *Broker) Redrive(from, to *queues.Queue, max int64, done func(moved int64, err error)) {
	r := &redrive{b: b, from: from, to: to, session: b.Queues.OpenSession(), done: done, left: max}
	if ready := from.Stats().Ready; max <= 0 || max > ready {
		r.left = ready
	}
	r.chains = redriveChains
	for range redriveChains {
		r.next()
	}
}

// next fetches another message, or ends the chain.
func (r *redrive) next() {
	r.mu.Lock()
	take := r.left > 0 && r.err == nil
	if take {
		r.left--
	}
	r.mu.Unlock()
	if !take {
		r.end(nil)
		return
	}
	r.from.Get(r.session, false, func(d *queues.Delivery, _ int64, ok bool, err error) {
		if err != nil || !ok {
			r.end(err)
			return
		}
		r.move(d)
	})
}

// move publishes a copy of a delivered message.
func (r *redrive) move(d *queues.Delivery) {
	var batch record.Builder
	batch.Reset(record.Template(record.None))
	batch.Add(d.Record)
	bytes, err := batch.AppendTo(nil)
	if err != nil {
		r.requeue(d.Lease, err)
		return
	}
	lease := d.Lease
	r.b.Queues.Publish(&queues.Publish{
		Batch: bytes, Targets: []*queues.Queue{r.b.TargetOf(r.to, &d.Record)}, Info: queues.BatchInfo{Priority: deadletter.PriorityOf(&d.Record, d.Priority), Bytes: int64(len(d.Record.Value))},
		Done: func(p *queues.Publish) {
			if p.Err != nil {
				r.requeue(lease, p.Err)
				return
			}
			r.b.Queues.Settle(r.session, queues.Accept, []queues.LeaseID{lease}, func(err error) {
				if err != nil {
					r.end(err)
					return
				}
				r.mu.Lock()
				r.moved++
				r.mu.Unlock()
				r.next()
			})
		},
	})
}

// TargetOf returns the target of a record sent to a queue or topic. For a topic
// it is the partition chosen by the routing key or, without one, by the
// record's key.
func (b *Broker) TargetOf(to *queues.Queue, rec *record.Record) *queues.Queue {
	key, ok := rec.Headers.Get(deadletter.HeaderRoutingKey)
	if !ok {
		key = rec.Key
	}
	return b.queueHooks.OfTopic(to.Topic(), key)
}

// requeue ends the chain with an error; the message stays where it was.
func (r *redrive) requeue(lease queues.LeaseID, err error) {
	r.b.Queues.Settle(r.session, queues.Release, []queues.LeaseID{lease}, nil)
	r.end(err)
}

// end ends a chain; the last one completes the redrive.
func (r *redrive) end(err error) {
	r.mu.Lock()
	if r.err == nil {
		r.err = err
	}
	r.chains--
	last, moved, failed := r.chains == 0, r.moved, r.err
	r.mu.Unlock()
	if last {
		r.session.Close(func() { r.done(moved, failed) })
	}
}
