package queues

import "github.com/polylog-mq/polylog/internal/lib/budget"

// This file is a dispatcher's use of the memory budget. Consumers and long polls wait without a
// reservation, since the size of their next record is unknown. The dispatcher therefore
// reserves memory for each record before it assigns the record, and releases the memory once
// the receiver accounts for it. A Get, and a Receive that does not wait, have reserved memory
// already. They never wait for the budget again, because they could be waiting for the memory
// that they hold themselves.

// deliveryMemory is the memory of deliveries that are assigned and not yet handed over.
type deliveryMemory struct {
	client    *budget.Client // nil until the deliveries first exceed the allowance
	reserved  budget.Reservation
	unflushed int  // bytes of the deliveries to dispatcher.withOutput
	pumped    int  // bytes that the current pump has assigned
	waiting   bool // a goroutine waits for the budget
}

// ReservesDeliveries reports whether this node reserves memory for each of the queue's
// deliveries to a consumer. It does not if another node leads the queue.
func (q *Queue) ReservesDeliveries() bool { return q.owner.all.budget != nil && q.owner.shard.Leads() }

// answers returns the budget account that the dispatcher's deliveries are charged to. The node
// must have a budget.
func (d *dispatcher) answers() *budget.Account {
	m := &d.memory
	if m.client == nil {
		m.client = d.q.all.budget.Open("a queue", nil, func() {}) // this budget client never stalls
		m.reserved = m.client.Answers.NewReservation()
	}
	return &m.client.Answers
}

// meanSize estimates the mean size of the queue's records, in bytes. Scheduled records are
// included, since ReadyBytes includes them.
func (d *dispatcher) meanSize() int {
	return int(max(d.ReadyBytes(), 0)/max(d.Ready()+d.Set().Held()-d.Set().TimedLeaseCount(), 1)) + recordOverhead
}

// reserve reserves memory for delivering a record of size bytes to the next receiver. If it
// returns false, the dispatcher works again once there is memory.
func (d *dispatcher) reserve(size int) bool {
	m := &d.memory
	total := d.pending.size + m.unflushed + size
	if len(d.requests) > 0 {
		g := d.requests[0]
		if g.receive == nil || g.receive.Wait == 0 {
			return true
		}
		total += g.size
	}
	if total <= max(budget.Allowance, m.reserved.Size()) || d.q.all.budget == nil {
		return true
	}
	account := d.answers()
	if m.reserved.Try(total+budget.Allowance) || m.reserved.Try(total) { // the spare bytes serve the next small records
		return true
	}
	if !m.waiting {
		m.waiting = true
		go d.awaitMemory(account.NewReservation(), size)
	}
	return false
}

// awaitMemory waits until size more bytes are reserved, then resumes the dispatcher. It runs
// outside the shard's loop.
func (d *dispatcher) awaitMemory(r budget.Reservation, size int) {
	if r.Await(size) != nil {
		return // the dispatcher is closed
	}
	d.q.shard.Post(func() {
		m := &d.memory
		m.waiting = false
		m.reserved.Resize(d.pending.size)
		r.Move(&m.reserved, size)
		d.workNow()
		d.releaseMemory()
	})
}

// deferPoll removes the first request, a long poll that lacks memory, so that it does not hold
// up later requests. It reports false if there is no request.
func (d *dispatcher) deferPoll() bool {
	if len(d.requests) == 0 {
		return false
	}
	g := d.requests[0]
	d.requests = d.requests[1:]
	d.flushRequest(g)
	return true
}

// yields reports whether the delivery loop (pump) should pause because memory is scarce. The
// pause lets consumers whose clients do not read withdraw their credit.
func (d *dispatcher) yields() bool {
	return d.memory.pumped > budget.Allowance && d.q.all.budget != nil && d.answers().Scarce()
}

// releaseHandedOver shrinks the reservation to the pending deliveries.
func (d *dispatcher) releaseHandedOver() {
	m := &d.memory
	m.unflushed = 0
	m.reserved.Resize(min(m.reserved.Size(), d.pending.size))
}

// releaseMemory is releaseHandedOver, unless the reserved record is still being read.
func (d *dispatcher) releaseMemory() {
	if !d.readAhead.loading {
		d.releaseHandedOver()
	}
}

func (m *deliveryMemory) close() {
	if m.client != nil {
		m.client.Close()
	}
}
