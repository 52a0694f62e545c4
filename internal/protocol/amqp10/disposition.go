package amqp10

import (
	"cmp"
	"math"
	"slices"
	"sync"

	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/protocol/amqp10/convert"
	"github.com/polylog-mq/polylog/internal/protocol/amqp10/wire"
)

// unsettled holds the deliveries of a session that await the client's outcome. It is safe for concurrent use.
type unsettled struct {
	mu    sync.Mutex // taken after the outbox's
	byID  map[uint32]delivery
	taken []delivery // buffer for take
}

// delivery is a message that a consumer's channel knows by a tag.
type delivery struct {
	to          *consumer
	tag         uint64
	annotations string // from earlier modified outcomes
}

// linkDeliveries finds one link's entries in its session's unsettled, whose lock guards it.
type linkDeliveries struct {
	count int
	// ids has the id of each entry. Settled ids stay until they are the majority, so that settling
	// needs no search.
	ids []uint32
}

func (u *unsettled) add(id uint32, d delivery) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.byID == nil {
		u.byID = map[uint32]delivery{}
	}
	own := &d.to.unsettled
	if own.count == 0 {
		own.ids = own.ids[:0]
	} else if len(own.ids) > 2*own.count {
		own.ids = slices.DeleteFunc(own.ids, func(id uint32) bool { return u.byID[id].to != d.to })
	}
	u.byID[id] = d
	own.ids = append(own.ids, id)
	own.count++
}

// take removes the deliveries with the ids from first to first+span, which may wrap around. They are
// in order for each link, and valid until the next call.
func (u *unsettled) take(first, span uint32) []delivery {
	u.mu.Lock()
	defer u.mu.Unlock()
	clear(u.taken)
	u.taken = u.taken[:0]
	remove := func(id uint32) {
		if d, ok := u.byID[id]; ok {
			delete(u.byID, id)
			d.to.unsettled.count--
			u.taken = append(u.taken, d)
		}
	}
	if uint64(span) <= uint64(len(u.byID)) {
		for i := range span + 1 {
			remove(first + i)
		}
		return u.taken
	}
	for id := range u.byID {
		if id-first <= span {
			remove(id)
		}
	}
	slices.SortFunc(u.taken, func(a, b delivery) int { return cmp.Compare(a.tag, b.tag) })
	return u.taken
}

// drop removes the deliveries of a link.
func (u *unsettled) drop(c *consumer) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, id := range c.unsettled.ids {
		if u.byID[id].to == c { // after a wraparound, a settled id may belong to another link
			delete(u.byID, id)
		}
	}
	c.unsettled = linkDeliveries{}
}

// disposition settles deliveries. It ignores unknown ids, such as those of streams and detached links.
func (s *session) disposition(f wire.Frame) error {
	var m wire.Disposition
	if err := m.Parse(f); err != nil {
		return err
	}
	span := m.Last.Or(m.First) - m.First
	outcome, terminal := outcomeOf(&m.State)
	switch {
	case span > math.MaxInt32:
		return refuse(invalidField, "a disposition's last id %d precedes its first id %d", m.Last.Value, m.First)
	case m.State.Kind == wire.DescTransactionalState:
		return refuse(notImplemented, "transactions are not supported")
	case m.Role == wire.Sender, !terminal && !m.Settled:
		return nil
	}
	for _, d := range s.unsettled.take(m.First, span) {
		if err := d.settle(outcome, m.State.Annotations); err != nil {
			c := d.to
			s.conn.Defer(func() { c.detach("disposition", err) })
		}
	}
	if !m.Settled {
		s.conn.send(s.channel, &wire.Disposition{Role: wire.Sender, First: m.First, Last: m.Last, Settled: true, State: m.State})
	}
	return nil
}

// outcomeOf translates a delivery state. Without a terminal one, the default outcome applies.
func outcomeOf(s *wire.State) (_ queues.Outcome, terminal bool) {
	switch {
	case s.Kind == wire.DescAccepted:
		return queues.Accept, true
	case s.Kind == wire.DescRejected, s.UndeliverableHere:
		return queues.Reject, true
	case s.DeliveryFailed:
		return queues.ReleaseCounted, true
	}
	return queues.Release, s.Kind == wire.DescReleased || s.Kind == wire.DescModified
}

// settle applies an outcome. Invalid annotations are an error, but the outcome still applies: a
// message that could not be rejected would come back forever.
func (d *delivery) settle(v queues.Outcome, update wire.Value) error {
	ch := d.to.ch
	if ch == nil {
		return nil
	}
	if v == queues.Release && d.to.subscription.LimitsReturns() {
		v = queues.ReleaseCounted // RabbitMQ's clients retry with released, which would otherwise loop forever
	}
	if update.Len() == 0 {
		return ch.Settle(d.tag, false, v)
	}
	merged, err := convert.MergeAnnotations([]byte(d.annotations), update)
	if len(merged) > queues.MaxAnnotations {
		err = refuse(limitExceeded, "the added annotations of a message take %d bytes; the limit is %d", len(merged), queues.MaxAnnotations)
	}
	if err != nil {
		return cmp.Or(ch.Settle(d.tag, false, v), err)
	}
	ch.SettleAnnotated(d.tag, v, merged)
	return nil
}
