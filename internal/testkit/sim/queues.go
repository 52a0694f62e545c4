package sim

import (
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// Queue names. Publishers fill the queues and workers empty them; dead letters go to the queue
// "dead" and stay there. Every run with queues has the queue "jobs", plus some of the kinds in
// queuePlans.
const (
	jobs = "jobs"
	dead = "dead"
)

// queuePlan describes a queue's settings and the behaviour of its clients.
type queuePlan struct {
	name     string
	settings queues.QueueSettings
	// p.keys is the number of message groups, or 0 if the queue has none.
	keys int
	// leaseTime is the lease duration in ms for workers that poll with receives; 0 means that
	// they are consumers.
	leaseTime int64
	// If p.delays is set, publishers delay some messages.
	delays bool
	// If p.dedup is set, publishers give each message its own deduplication key, and resend
	// some messages. Each message must be stored only once.
	dedup bool
}

// delay is the delivery delay of delayed messages.
const delay = 3 * time.Second

// queuePlans returns a run's queues: jobs, and the given number of other kinds.
func queuePlans(seed uint64, more int) []*queuePlan {
	plan := func(name string, change func(*queuePlan)) *queuePlan {
		p := &queuePlan{name: name, settings: queues.DefaultQueueSettings()}
		p.settings.DeadLetter, p.settings.DeadLetterKey = true, dead
		change(p)
		return p
	}
	plans := []*queuePlan{plan(jobs, func(*queuePlan) {})}
	kinds := []*queuePlan{
		plan("solo", func(p *queuePlan) { p.settings.SingleActive = true }),
		plan("groups", func(p *queuePlan) { p.settings.Grouped, p.keys = true, 3 }),
		plan("loans", func(p *queuePlan) { p.leaseTime = 4000 }),
		plan("later", func(p *queuePlan) {
			p.delays, p.settings.DeliveryLimit = true, 3
			p.settings.Retry = queues.QueueRetry{First: 1000, Factor: 2000, Cap: 4000, Jitter: 200}
		}),
		plan("fifo", func(p *queuePlan) {
			p.settings.Grouped, p.keys, p.leaseTime, p.dedup = true, 3, 4000, true
			p.settings.Delay = minQueueDelay.Milliseconds()
		}),
	}
	for i := range more {
		plans = append(plans, kinds[(int(seed%uint64(len(kinds)))+2*i)%len(kinds)])
	}
	return plans
}

// message holds the clients' observations of one message.
type message struct {
	queue             *queuePlan
	publisher, number int
	via               *process // the process that took the publish; order holds only per process
	key               int
	// notBefore is the earliest allowed delivery time on the slowest clock, set by the publish
	// or the last release; 0 if unknown.
	notBefore time.Duration

	acked, refused bool
	// m.unanswered is the process that has received the publish and has not responded yet.
	unanswered *process
	// m.sent is when the message was first sent. m.place is its acknowledged or observed offset
	// plus 1, or 0 if unknown; it is checked on deduplicating queues. m.copied is set if the
	// message was stored twice because log time jumped; the message is then exempt from checks.
	sent      time.Duration
	place     record.Offset
	copied    bool
	stored    record.Offset // like m.place, but set for all queues
	delivered int
	// m.dispatched is how often a leader has sent the message to a worker. A delivery counts
	// toward the delivery limit even if it is lost in transit, or reaches a worker that has
	// gone.
	dispatched int
	first      bool        // a delivery was not flagged as redelivered
	latest     record.Term // highest term of a leader that delivered it
	owner      *ownership  // its latest delivery
	accepting  bool        // a worker has asked to settle it
	accepted   bool        // the settle was confirmed
	// acceptedLate counts the receives that had begun when a lease that may have been superseded settled it.
	acceptedLate int
	// acceptedAt and rejectedAt are the terms in which the outcome was committed. A stale
	// leader of an older term may still deliver the message.
	acceptedAt, rejectedAt record.Term
	rejecting              bool
	rejected               bool
	// m.returned is the number of confirmed releases that count toward the delivery limit, and
	// m.returnedAt is the latest term that committed such a release. A leader of an older term
	// may have a stale delivery count and delay.
	returned   int
	returnedAt record.Term
	// annotatedBy is the latest lease whose annotations were confirmed, at the latest in term annotatedAt.
	annotatedBy queues.LeaseID
	annotatedAt record.Term
	// m.hurried is when a client asked for immediate delivery.
	hurried time.Duration
	// m.cancelling is set once a client has asked to cancel the message, and m.cancelled once
	// the cancellation is confirmed.
	cancelling, cancelled bool
	dead                  int // copies in the dead-letter queue
}

// ownership is one delivery of a message.
type ownership struct {
	id    int
	lease queues.LeaseID
	// o.receive is the number of the receive request that got the message. It is 0 for a
	// consumer, whose ownership may end with a leader change. o.until is the earliest time at
	// which the lease can expire.
	receive   int
	until     time.Duration
	at        *process // the consumer's process; the ownership ends when it stops
	since     time.Duration
	logged    time.Duration // world.logged at the delivery
	over      bool          // the worker has sent an outcome, or is gone
	annotated bool          // the outcome had annotations
}

// lasts reports whether a leader of term t must still treat the message as in flight with this
// worker.
func (o *ownership) lasts(w *world, t record.Term) bool {
	switch {
	case o == nil || o.over || o.at != nil && (o.at.over() || o.at.n.silent(o.since)):
		return false
	case o.receive > 0:
		return w.logged() < o.until
	}
	// Leaders of later terms adopt the lease, unless a fault, message loss or a change of the members
	// keeps them from learning of it.
	return o.lease.Term == t || o.since > w.disturbed && w.o.Loss == 0 && w.changing == "" && !w.o.Grows
}

// queueHistory checks the queue clients' observations against the guarantees: no message is
// lost, redeliveries are flagged, first deliveries keep their order, settled messages stay
// settled, each dead letter arrives exactly once, no message has two owners, and no message
// arrives early.
type queueHistory struct {
	w        *world
	plans    []*queuePlan
	messages []message
	// h.fresh holds each publisher's latest message that was delivered for the first time. It
	// is kept per leader and worker, or across all workers for a message group. (Deliveries to
	// several workers at once are handed over one worker at a time, so they have no order
	// across workers.)
	fresh map[freshKey]firstDelivery
	// latestTerm is the latest term in which each queue delivered to a consumer.
	latestTerm map[*queuePlan]record.Term
	// h.group holds the most recently delivered messages of each message group.
	group    map[groupKey][]int
	receives int
	ready    bool
}

type freshKey struct {
	queue     *queuePlan
	worker    string
	publisher int
	via       *process
	key       int
	term      record.Term
}

// firstDelivery holds a message's number, the number of the receive request that got it (0 for
// a consumer), and how many receive requests had started by then.
type firstDelivery struct{ number, receive, begun int }

type groupKey struct {
	queue *queuePlan
	key   int
}

func newQueueHistory(w *world) queueHistory {
	return queueHistory{
		w: w, fresh: map[freshKey]firstDelivery{}, latestTerm: map[*queuePlan]record.Term{}, group: map[groupKey][]int{},
	}
}

// deliveredTo checks one delivery. The parameter receive is the number of the receive request,
// or 0 for a consumer.
func (h *queueHistory) deliveredTo(who string, d *queues.Delivery, receive int, until time.Duration) *ownership {
	id := int(binary.LittleEndian.Uint64(d.Record.Value))
	if id >= len(h.messages) {
		h.w.fail("%s is given a message that nobody has sent", who)
		return nil
	}
	m := &h.messages[id]
	h.placed(id, d.Record.Offset)
	if m.copied {
		return &ownership{id: id, lease: d.Lease, receive: receive, until: until}
	}
	h.w.note("%s gets message %d, redelivered %v, %d attempts, lease %v", who, id, d.Redelivered, d.Attempts, d.Lease)
	switch {
	case m.refused:
		h.w.fail("%s is given message %d, which was refused", who, id)
	case m.cancelled && d.Lease.Term >= m.latest: // a deposed leader may not know of the cancellation
		h.w.fail("%s is given message %d, which was cancelled", who, id)
	case m.accepted && d.Lease.Term >= m.acceptedAt:
		h.w.fail("%s is given message %d again, which is settled", who, id)
	case m.acceptedLate > 0 && receive > m.acceptedLate:
		h.w.fail("%s is given message %d again, which an expired lease has settled", who, id)
	case m.rejected && d.Lease.Term >= m.rejectedAt:
		h.w.fail("%s is given message %d again, which is rejected", who, id)
	// A stale leader may deliver a message as new that its successor has already delivered as
	// redelivered.
	case !d.Redelivered && (m.first || m.delivered > 0 && (d.Lease.Term >= m.latest || receive == 0 && m.queue.strict())):
		h.w.fail("%s is given message %d for the %dth time as if it were the first", who, id, m.delivered+1)
	case h.w.logged() < m.notBefore && d.Lease.Term >= m.returnedAt:
		h.w.fail("%s is given message %d at %v, not %v", who, id, h.w.clock.Mono(), m.notBefore)
	case int(d.Attempts) < m.returned && d.Lease.Term >= m.returnedAt:
		h.w.fail("%s is given message %d after %d returns, not %d", who, id, d.Attempts, m.returned)
	case m.owner.lasts(h.w, d.Lease.Term):
		h.w.fail("%s is given message %d, which somebody has: lease %v", who, id, m.owner.lease)
	}
	o := &ownership{id: id, lease: d.Lease, receive: receive, until: until, logged: h.w.logged()}
	h.verifyOwners(who, m, o, d.Redelivered)
	h.verifyOrder(who, m, d, receive)
	h.verifyAnnotations(who, id, d)
	if m.delivered == 0 && m.unanswered != nil {
		offset := d.Record.Offset
		h.w.after(time.Second, func() { h.verifyAnswered(id, offset) })
	}
	m.delivered++
	h.w.cover.Delivered++
	if receive > 0 {
		h.w.cover.Lent++
	}
	m.first, m.latest, m.owner, m.notBefore = m.first || !d.Redelivered, max(m.latest, d.Lease.Term), o, 0
	return o
}

// superseded reports whether the response to a receive arrives after one of its messages has
// rightly been leased again: the newer lease was delivered when some clock had reached until, the
// earliest end of the response's leases. Log time jumps to a new leader's clock, so that can happen
// before the receiver's own clock reaches until.
func (h *queueHistory) superseded(ds []queues.Delivery, until time.Duration) bool {
	return slices.ContainsFunc(ds, func(d queues.Delivery) bool {
		id := binary.LittleEndian.Uint64(d.Record.Value)
		if id >= uint64(len(h.messages)) {
			return false
		}
		o := h.messages[id].owner
		return o != nil && o.lease.Compare(d.Lease) > 0 && o.logged >= until
	})
}

// verifyAnswered checks that a node that has applied its own publish has also responded to the
// publisher. A proposal queue completes its commands in order, so one missed command would
// leave all later commands waiting.
func (h *queueHistory) verifyAnswered(id int, at record.Offset) {
	m := &h.messages[id]
	p := m.unanswered
	if p == nil || p.over() || p.n.touched || p.n.gateway || h.w.o.scales() { // the result for a remote shard may be on its way
		return
	}
	q := p.broker.Queue("", m.queue.name)
	if q == nil {
		return
	}
	if r := q.Partition().Replica(); r != nil && r.HighWatermark() > at { // a full disk makes a shard remote
		h.w.fail("node %d has applied message %d and not answered its publisher", p.n.id, id)
	}
}

// dedupWindow is how long a queue remembers a deduplication key.
const dedupWindow = 5 * time.Minute

// placed records a message's offset, and checks that a deduplicating queue stores the message
// at only one offset.
func (h *queueHistory) placed(id int, o record.Offset) {
	m := &h.messages[id]
	m.stored = o + 1
	switch {
	case !m.queue.dedup:
	case m.place == 0:
		m.place = o + 1
	case m.place != o+1 && h.w.logged()-m.sent >= dedupWindow:
		m.copied = true
	case m.place != o+1:
		h.w.fail("message %d is at offset %d, and at %d", id, m.place-1, o)
	}
}

// strict reports whether the queue guarantees that no message ever has two owners.
func (p *queuePlan) strict() bool { return p.settings.SingleActive || p.settings.Grouped }

// verifyOwners checks that a strict queue does not deliver from two leaders at once, nor while
// another message of the same group is in flight.
func (h *queueHistory) verifyOwners(who string, m *message, o *ownership, redelivered bool) {
	p := m.queue
	if !p.strict() {
		return
	}
	if o.receive == 0 {
		if t := o.lease.Term; t < h.latestTerm[p] {
			h.w.fail("%s is given message %d by the leader of term %d, after that of term %d has delivered", who, o.id, t, h.latestTerm[p])
		}
		h.latestTerm[p] = max(h.latestTerm[p], o.lease.Term)
	}
	k := groupKey{p, m.key}
	kept := h.group[k][:0]
	for _, id := range h.group[k] {
		other := h.messages[id].owner
		if !other.lasts(h.w, o.lease.Term) {
			continue
		}
		kept = append(kept, id)
		// A released message may be redelivered while a receiver holds later messages of the
		// same group.
		returned := other.receive != 0 && other.lease.Offset > o.lease.Offset && redelivered
		if p.keys > 0 && id != o.id && !returned && (o.receive == 0 || other.receive != o.receive) {
			h.w.fail("%s is given message %d, while somebody has message %d of its group", who, o.id, id)
		}
	}
	h.group[k] = append(kept, o.id)
}

// verifyOrder checks first deliveries against the order of their publisher.
func (h *queueHistory) verifyOrder(who string, m *message, d *queues.Delivery, receive int) {
	if d.Redelivered || m.queue.delays {
		return
	}
	k := freshKey{m.queue, who, m.publisher, m.via, m.key, d.Lease.Term}
	if m.queue.keys > 0 {
		k.worker = ""
	}
	last := h.fresh[k]
	// A receive that has timed out may still get a response. Overlapping receives have no
	// defined order.
	overlaps := receive != last.receive && receive <= last.begun && m.queue.keys == 0
	switch {
	case last.number <= m.number:
		h.fresh[k] = firstDelivery{m.number, receive, h.receives}
	case !overlaps:
		h.w.fail("%s is given number %d of publisher %d after number %d", who, m.number, m.publisher, last.number)
	}
}

// mayBeDeadLettered reports whether a message may have exceeded the delivery limit, and so be
// dead-lettered without a rejection.
func (m *message) mayBeDeadLettered() bool {
	limit := m.queue.settings.DeliveryLimit
	return limit >= 0 && m.dispatched > int(limit)
}

// dispatches is the broker.Observer that counts the deliveries of leaders.
type dispatches struct{ h *queueHistory }

func (dispatches) Stored(*shard.Partition, []byte, record.Offset, record.LogTime) {}
func (dispatches) Fetched(*shard.Partition, []byte, record.Offset)                {}

func (d dispatches) Delivered(p *shard.Partition, r record.Record, _ bool) {
	t := p.Topic()
	if t != nil && !slices.ContainsFunc(d.h.plans, func(q *queuePlan) bool { return q.name == t.Name }) || len(r.Value) < 8 {
		return
	}
	if id := binary.LittleEndian.Uint64(r.Value); id < uint64(len(d.h.messages)) {
		d.h.messages[id].dispatched++
	}
}

// verifyQueues checks at the end of the run that no message is lost or in the wrong queue.
func (w *world) verifyQueues() {
	h := &w.queues
	w.alive(func(n *node) {
		q := n.broker.Queue("", dead)
		if q == nil || q.Partition().Replica() == nil || w.failure != nil {
			return
		}
		for i := range h.messages {
			h.messages[i].dead = 0
		}
		if err := h.countDead(q.Partition()); err != nil && !n.damaged {
			w.fail("node %d cannot read the dead letters: %v", n.id, err)
		}
		for id := range h.messages {
			switch m := &h.messages[id]; {
			case n.damaged, m.copied:
			case m.dead > 1:
				w.fail("message %d is %d times among the dead letters of node %d", id, m.dead, n.id)
			case m.dead == 1 && !m.rejecting && !m.mayBeDeadLettered():
				w.fail("message %d is among the dead letters of node %d, and nobody has rejected it", id, n.id)
			case m.dead == 1 && (m.accepted || m.cancelled):
				w.fail("message %d is settled, and among the dead letters of node %d", id, n.id)
			// The run does not wait for a leader with a damaged disk, so its dead letters may
			// still be in transit. An earlier receiver's Accept can win against a Reject that is confirmed too.
			case m.rejected && m.dead == 0 && !m.accepted && m.acceptedLate == 0 && !w.leaderOf(m.queue).damaged:
				w.fail("message %d is rejected, and not among the dead letters of node %d", id, n.id)
			case m.acked && !m.accepting && !m.cancelling && m.dead == 0 && !w.leaderOf(m.queue).damaged:
				w.fail("message %d is lost: it was acknowledged to its publisher", id)
			}
		}
	})
}

func (h *queueHistory) countDead(p *shard.Partition) error {
	var r shard.Result
	for next, end := p.Replica().LogStartOffset(), p.Replica().HighWatermark(); next < end; {
		if err := p.Replica().Read(&r, next, end, 1<<20, true); err != nil {
			return fmt.Errorf("at offset %d: %w", next, err)
		}
		if r.Next <= next {
			return fmt.Errorf("nothing at offset %d below %d", next, end)
		}
		for _, batch := range r.Batches {
			err := record.Records(batch, func(rec record.Record) error {
				if id := int(binary.LittleEndian.Uint64(rec.Value)); id < len(h.messages) {
					h.messages[id].dead++
				}
				return nil
			})
			if err != nil {
				return fmt.Errorf("at offset %d: %w", next, err)
			}
		}
		next = r.Next
		r.Release()
	}
	return nil
}

// queueCreator creates the queues.
type queueCreator struct {
	w    *world
	left []metadata.NewTopic
}

func (f *queueCreator) begin() {
	rest := queues.DefaultQueueSettings()
	f.left = []metadata.NewTopic{{Name: dead, Partitions: 1, Replication: -1, Queue: &rest}}
	for _, p := range f.w.queues.plans {
		t := metadata.NewTopic{Name: p.name, Partitions: 1, Replication: -1, Queue: &p.settings}
		if p.settings.Delay > 0 { // only a declared queue's delay can be changed later
			t.Attributes = (&route.Queue{Durable: true, Settings: p.settings.AppendTo(nil)}).AppendTo(nil)
		}
		f.left = append(f.left, t)
	}
	f.next()
}

func (f *queueCreator) finish() {}

func (f *queueCreator) busy() string {
	if len(f.left) > 0 {
		return "the queues are not there"
	}
	return ""
}

func (f *queueCreator) next() {
	if len(f.left) == 0 {
		f.w.queues.ready = true
		return
	}
	f.createAt(f.w.servingNode())
}

func (f *queueCreator) createAt(n *node) {
	again := func() { f.w.after(around(f.w.clients, 500*time.Millisecond), f.next) }
	f.w.ask(n, 10*time.Second, func(b *broker.Broker, reply func(func())) {
		b.Metadata.CreateTopics(nil, f.left[:1:1], false, func(r []metadata.TopicResult) {
			reply(func() {
				switch err := r[0].Err; {
				case err == nil, is(err, broker.ErrTopicExists):
					f.left = f.left[1:]
					f.next()
				case isTransient(err):
					again()
				default:
					f.w.fail("creating queue %s: %v", f.left[0].Name, err)
				}
			})
		})
	}, again)
}

// leaderOf returns the node that believes that it leads a queue.
func (w *world) leaderOf(p *queuePlan) (found *node) {
	w.alive(func(n *node) {
		if t := n.broker.Metadata.Topic(p.name); t != nil && t.Partitions[0].Leader() == n.id && (found == nil || found.paused) {
			found = n
		}
	})
	return found
}
