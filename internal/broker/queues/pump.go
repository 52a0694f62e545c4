package queues

import "github.com/polylog-mq/polylog/internal/state/lease"

// pump delivers records for as long as records are ready and consumers have credit, up to
// pumpRecords at a time. It reports whether it stopped at that limit.
func (d *dispatcher) pump() (more bool) {
	d.memory.pumped = 0
	mean := d.meanSize()
	for range pumpRecords {
		if !d.hasDemand() {
			return false
		}
		if d.yields() {
			return true
		}
		w, ok := d.Next()
		if d.txns.searching && (!ok || d.Priorities() > 1 && d.Admitted() < d.txns.unseenBelow) {
			return false // the next record may not be admitted yet
		}
		if !ok {
			d.exhausted = true
			d.flushRequests()
			return false
		}
		if !d.reserve(mean) { // reserve before the read, which may allocate that much
			if d.deferPoll() {
				continue
			}
			return false
		}
		f, ok := d.find(w)
		if !ok {
			d.blockedAt(w)
			return false
		}
		if f == nil {
			continue
		}
		if at := d.deadline(f); at <= d.q.logTime() && !d.q.holds(at-f.time) && (w.Returned() || !d.justAppended(f, at)) {
			d.expired(w, f, at)
			continue
		}
		if d.delayedAgain(w, f) { // so are all later records
			d.exhausted = true
			d.flushRequests()
			return false
		}
		if d.overReceiveLimit(f) {
			d.MarkDead(w, d.found(f), lease.ReceiveLimit, 0)
			for _, g := range d.requests {
				g.deadLettered = true
			}
			continue
		}
		size := f.record.MaxSize()
		if !d.reserve(size) {
			if d.deferPoll() {
				continue
			}
			return false
		}
		if d.dismissRefused() {
			continue
		}
		if !d.deliver(w, f) {
			return false
		}
		d.memory.pumped += size
		d.releaseSpent(w, f)
	}
	return true
}

// hasDemand reports whether a consumer or request can take a record now.
func (d *dispatcher) hasDemand() bool {
	switch {
	case d.pending.full():
		return false
	case len(d.requests) == 0:
		return d.HasDemand() && !d.rateLimited()
	case d.requests[0].receive != nil && (d.Full() || d.HasSingleActive() || d.rateLimited()):
		d.flushRequests()
		return d.HasDemand() && !d.rateLimited()
	}
	return true
}

// flushRequests answers the pending requests when no more records are available. A
// long-polling Receive that has none yet waits its turn with the consumers
// instead.
func (d *dispatcher) flushRequests() {
	gets := d.requests
	d.requests = nil
	for _, g := range gets {
		d.flushRequest(g)
	}
}

// flushRequest is flushRequests for one request that was removed from the list.
func (d *dispatcher) flushRequest(g *request) {
	switch {
	case len(g.deliveries) > 0:
		d.received(g)
	case g.waits:
		g.element = d.waiting.PushBack(g)
		d.SetWaitingReceives(d.waiting.Len())
	case g.receive != nil && g.deadLettered:
		d.answerAfterDeadLetters(g)
	case g.receive != nil:
		g.answer(nil, nil)
	default:
		g.done(nil, 0, false, nil)
	}
}
