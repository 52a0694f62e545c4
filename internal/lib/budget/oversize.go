package budget

import "container/list"

// An account is oversize while it holds more than its pool's limit. If an oversize request and an
// oversize answer would together exceed oversizeFactor times the budget, the later one is excluded:
// it waits until the earlier one is released. This cannot deadlock:
//
//   - Other waiters overtake an excluded one, so it does not block what the holder needs.
//   - An account that is oversize already is never excluded, and neither is the answer to an
//     oversize request.
//   - A holder that waits for its client is disconnected as if its own pool had waiters.
//   - A holder that has waited for the server for stuckTime excludes nobody. It may be a message
//     that is blocked until consumers have freed disk space.
//
// A release admits the other pool's waiters first, so oversize requests and answers take turns.

func (a *Account) oversize() bool { return a.held.Load() > a.pool.limit.Load() }

// rivalLocked returns the bytes of the other pool's largest oversize holder, or 0 if it has none
// that can exclude a waiter of p.
func (p *pool) rivalLocked() (rival int64) {
	if p.oversizeWaiters.Load() == 0 {
		return 0
	}
	for _, a := range p.other.holders {
		if a.oversize() && a.stall.stuck < stuckTime {
			rival = max(rival, a.held.Load())
		}
	}
	return rival
}

// excluded reports whether w must wait for the other pool, given the result of rivalLocked.
func (p *pool) excluded(w *waiter, rival int64) bool {
	if rival == 0 || !w.oversize || w.account.oversize() || w.account.client.Requests.oversize() {
		return false
	}
	limit, total := p.limit.Load(), w.total()
	return total > limit && total+rival > oversizeFactor*(limit+p.other.limit.Load())
}

// firstInQueueLocked returns the first waiter that is not excluded, or nil. It searches from
// the back of the queue if p.newestNext is set, and otherwise from the front.
func (p *pool) firstInQueueLocked(rival int64) *waiter {
	e, step := p.queue.Front(), (*list.Element).Next
	if p.newestNext {
		e, step = p.queue.Back(), (*list.Element).Prev
	}
	for ; e != nil; e = step(e) {
		if w := e.Value.(*waiter); !p.excluded(w, rival) {
			return w
		}
	}
	return nil
}

// admitOtherLocked admits the other pool's oversize waiters if no oversize holder of p blocks
// them any longer.
func (p *pool) admitOtherLocked() {
	if p.other.oversizeWaiters.Load() > 0 {
		p.other.admitLocked(nil)
	}
}
