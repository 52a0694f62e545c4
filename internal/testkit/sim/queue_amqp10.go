package sim

import (
	"encoding/binary"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/record"
)

// Workers sometimes act like AMQP 1.0 consumers: they drain their credit, and annotate the messages that they return.

// drainEvery is the number of a worker's turns from one drain to the next.
const drainEvery = 6

// link is a worker's consumer with its credit.
type link struct {
	*queues.Consumer
	// credit is what was granted and not used yet. A drain withdraws it until the worker's next turn.
	credit            int
	draining, drained bool
}

// grant adds credit, which reaches the broker only after a drain is over.
func (l *link) grant(n int) {
	l.credit += n
	if !l.draining && !l.drained {
		l.Grant(int32(n))
	}
}

// drain begins a drain now and then, and restores the credit after one.
func (k *worker) drain() {
	l := k.consumer
	k.turns++
	switch {
	case l == nil || l.draining || k.p.n.paused:
	case l.drained:
		k.p.run(func() {
			l.drained = false
			l.Grant(int32(l.credit))
		})
	case !k.ending && k.turns%drainEvery == 0:
		l.draining = true
		k.drains[l] = k.p
		k.p.run(func() {
			l.Drain(func() {
				k.w.note("%s has drained", k.name)
				if !l.draining {
					k.w.fail("a drain of %s ends twice", k.name)
				}
				l.draining, l.drained = false, true
				delete(k.drains, l)
				k.w.cover.Drained++
			})
		})
	}
}

// awaitsDrain reports whether a running process has yet to end a drain, even one of a closed session.
func (k *worker) awaitsDrain() bool {
	for _, p := range k.drains {
		if !p.over() {
			return true
		}
	}
	return false
}

// useCredit checks that no delivery follows a drain.
func (k *worker) useCredit(l *link, n int) {
	l.credit -= n
	if l.drained {
		k.w.fail("%s is given a message after its drain", k.name)
	}
}

// sendOutcome settles messages. A single returned message is annotated with its id and its lease.
func (k *worker) sendOutcome(
	b *broker.Broker,
	s *queues.Session,
	v queues.Outcome,
	some []*ownership,
	ids []queues.LeaseID,
	done func(error),
) {
	if len(some) > 1 || v == queues.Accept {
		b.Queues.Settle(s, v, ids, done)
		return
	}
	o := some[0]
	var annotations []byte
	for _, n := range []uint64{uint64(o.id), uint64(o.lease.Term), o.lease.Counter} {
		annotations = binary.LittleEndian.AppendUint64(annotations, n)
	}
	o.annotated = true
	b.Queues.SettleAnnotated(s, v, o.lease, annotations, done)
}

// verifyAnnotations checks that a delivery has the message's latest confirmed annotations, or newer ones.
func (h *queueHistory) verifyAnnotations(who string, id int, d *queues.Delivery) {
	m := &h.messages[id]
	var by queues.LeaseID
	if a := d.Annotations; len(a) > 0 {
		if len(a) != 24 || binary.LittleEndian.Uint64(a) != uint64(id) {
			h.w.fail("%s is given message %d with the annotations %x", who, id, a)
			return
		}
		by.Term, by.Counter = record.Term(binary.LittleEndian.Uint64(a[8:])), binary.LittleEndian.Uint64(a[16:])
		h.w.cover.Annotated++
	}
	if by.Compare(m.annotatedBy) < 0 && d.Lease.Compare(m.annotatedBy) > 0 && d.Lease.Term >= m.annotatedAt {
		h.w.fail("%s is given message %d with the annotations of lease %v, not %v", who, id, by, m.annotatedBy)
	}
}
