package coordinator

import (
	"sync"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// producerIDs hands out producer ids from blocks that the metadata group gives
// to this node.
type producerIDs struct {
	mu sync.Mutex
	// [next, end) are the unused ids of the current block.
	next, end  int64
	requesting bool
	waiting    []func(int64, error)
}

// AllocateProducerID answers with a producer id that was never assigned before. Errors:
// ErrBusy, ErrNotLeader, ErrUnknownFate, ErrClosed.
func (co *Coordinator) AllocateProducerID(done func(id int64, err error)) {
	x := &co.ids
	x.mu.Lock()
	if x.next < x.end && len(x.waiting) == 0 {
		id := x.next
		x.next++
		x.mu.Unlock()
		done(id, nil)
		return
	}
	if len(x.waiting) >= maxProducerIDWaiters {
		x.mu.Unlock()
		done(-1, replica.ErrBusy)
		return
	}
	x.waiting = append(x.waiting, done)
	ask := !x.requesting
	x.requesting = true
	x.mu.Unlock()
	if ask {
		co.requestProducerIDs()
	}
}

// requestProducerIDs asks for the next block.
func (co *Coordinator) requestProducerIDs() {
	cmd := topic.AllocateProducerIDs{Count: producerIDBlock}
	co.node.Proposer(record.MetadataShard).Propose(shard.NoClient, shard.KindCatalog, cmd.AppendTo(nil), func(result any, err error) {
		if err != nil {
			co.ids.fail(err)
			return
		}
		first := result.(topic.Result).FirstProducerID
		if co.ids.distribute(first, first+producerIDBlock) {
			co.requestProducerIDs()
		}
	})
}

// distribute assigns ids from a new block to the waiting requests, and reports whether any
// requests are still waiting.
func (x *producerIDs) distribute(first, end int64) (more bool) {
	x.mu.Lock()
	x.next, x.end = first, end
	n := min(int(end-first), len(x.waiting))
	served := x.waiting[:n:n]
	x.waiting = x.waiting[n:]
	x.next += int64(n)
	more = len(x.waiting) > 0
	x.requesting = more
	x.mu.Unlock()
	for i, done := range served {
		done(first+int64(i), nil)
	}
	return more
}

func (x *producerIDs) fail(err error) {
	x.mu.Lock()
	waiting := x.waiting
	x.waiting, x.requesting = nil, false
	x.mu.Unlock()
	for _, done := range waiting {
		done(-1, err)
	}
}
