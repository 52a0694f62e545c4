package queues

import (
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/codec"
)

// Deliveries from another node are accounted for in the memory budget only when they arrive. If
// they overdraw it, the forwarder pauses: it withdraws its consumers' credit and ends its long
// polls at the leader. The budget is then exceeded only by the deliveries that were in transit,
// however many clients wait.

// pauseCheckInterval is how often a paused forwarder checks the memory budget.
const pauseCheckInterval = 100 * time.Millisecond

// pauseIfOverdrawn is called after deliveries from the leader were handed to their receiver.
func (f *forwarder) pauseIfOverdrawn() {
	if b := f.q.all.budget; f.paused || b == nil || !b.AnswersOverdrawn() {
		return
	}
	f.paused = true
	for _, n := range shard.SortedKeys(f.consumers) {
		f.sendCredit(f.consumers[n])
		f.consumers[n].interruptDrain()
	}
	f.endLongPolls()
	// This request cancels nothing, because no consumer has the number 0; only its reply
	// matters. The reply arrives after the deliveries in transit, which must be subtracted from
	// the credit before the credit is restored.
	f.run(&call{
		typ: reqCancel, body: codec.AppendUvarint(nil, uint64(0)), background: true,
		local: f.resumeLater, done: func(*codec.Reader, error) { f.resumeLater() },
	})
}

// resumeLater ends the pause once the budget is no longer overdrawn.
func (f *forwarder) resumeLater() {
	f.afterPauseCheck(func() {
		if f.q.all.budget.AnswersOverdrawn() && !f.q.shard.Closed() {
			f.resumeLater()
			return
		}
		f.paused = false
		for _, n := range shard.SortedKeys(f.consumers) {
			f.restoreCredit(f.consumers[n])
		}
	})
}

// afterPauseCheck runs fn on the shard's loop after pauseCheckInterval.
func (f *forwarder) afterPauseCheck(fn func()) {
	f.q.clock.AfterFunc(pauseCheckInterval, func() { f.q.shard.Post(fn) })
}

// creditOf returns the credit that the leader may use for a consumer, negative for unlimited.
func (f *forwarder) creditOf(c *Consumer) int64 {
	if f.paused {
		return 0
	}
	return c.credit
}

// sendCredit replaces a consumer's credit at the leader.
func (f *forwarder) sendCredit(c *Consumer) {
	f.send(reqLimit, c.number, codec.AppendVarint(nil, f.creditOf(c)))
}

// endLongPolls makes the leader answer this node's long polls now. Each answer has only the
// records already assigned to that poll, if any.
func (f *forwarder) endLongPolls() {
	for _, n := range shard.SortedKeys(f.calls) {
		if f.calls[n].postpone != nil {
			f.send(reqCancelReceive, n, nil)
		}
	}
}
