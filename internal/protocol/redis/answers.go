package redis

import (
	"cmp"
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/lib/budget"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/protocol/redis/resp"
)

// answers holds the replies to a pipeline's commands, in order. A reply that depends on the
// broker leaves a gap, which is filled once all of the pipeline's operations have completed.
// The goroutine that runs the session owns this struct; other goroutines may call only a.ended.
type answers struct {
	resp.Writer
	ids idWriter
	// memory is reserved for B, and for log data that is read to build replies.
	memory budget.Reservation
	// lastRead is the bytes of the latest read of a log.
	lastRead int
	// broken returns an error if the client can no longer receive answers.
	broken func() error

	// answering is the command whose answer is being written, nil if none was run.
	answering *command

	gaps []gap
	// a.under is the number of operations in flight, plus one while a.wait is not running. The
	// call of a.ended that brings the count to 0 sends on the channel a.all.
	under atomic.Int32
	all   chan struct{}
	spare []byte

	// yield suspends the session's coroutine. It is nil while the session may block; see
	// polled.go.
	yield func(need) bool
	// keepSocket is set when a command has needed the connection's goroutine.
	keepSocket bool
	// flushLater asks a flusher to resume the coroutine. The call of a.ended that completes a
	// wait calls it if a.wait has set a.suspended.
	flushLater func()
	suspended  bool
}

// gap marks the position of a reply that is not known yet.
type gap struct {
	at int // offset in B
	by filler
	n  int // given to fill
	of *command
}

// filler writes a reply from the broker's result. It is called once no operation is in flight.
type filler interface {
	fill(w *resp.Writer, n int)
}

func (a *answers) init() {
	a.all = make(chan struct{}, 1)
	a.under.Store(1)
}

// leave records a gap at the current end of the replies.
func (a *answers) leave(by filler, n int) { a.gaps = append(a.gaps, gap{len(a.B), by, n, a.answering}) }

// began counts one more operation in flight.
func (a *answers) began() { a.under.Add(1) }

// ended completes an operation in flight. Any goroutine may call it.
func (a *answers) ended() {
	if a.under.Add(-1) > 0 {
		return
	}
	suspended := a.suspended // read first: after the send the session may begin its next wait
	a.all <- struct{}{}
	if suspended {
		a.flushLater()
	}
}

// wait returns when no operation is in flight. A session that may block first calls the given
// function, which may complete some operations.
func (a *answers) wait(c clock.Clock, help func()) {
	if a.under.Load() == 1 {
		return
	}
	a.suspended = a.polled()
	if !a.suspended {
		help()
	}
	if a.under.Add(-1) > 0 {
		a.suspend(needsBroker)
		clock.Receive(c, a.all)
	}
	a.under.Store(1)
}

// complete fills the gaps.
func (a *answers) complete() {
	if len(a.gaps) == 0 {
		return
	}
	parts, at, present := a.B, 0, a.answering
	a.B = a.spare[:0]
	for i := range a.gaps {
		g := &a.gaps[i]
		a.B, a.answering = append(a.B, parts[at:g.at]...), g.of
		g.by.fill(&a.Writer, g.n)
		at, g.by = g.at, nil
	}
	a.B, a.spare, a.answering = append(a.B, parts[at:]...), parts, present
	a.gaps = a.gaps[:0]
}

// written resets the replies after they were sent. It keeps buffers of up to the given number
// of bytes.
func (a *answers) written(kept int) {
	a.B = a.B[:0]
	if cap(a.B) > kept {
		a.B = nil
	}
	if cap(a.spare) > kept {
		a.spare = nil
	}
	a.memory.Release()
}

// cost returns the bytes to reserve for the answers once they have grown by n.
func (a *answers) cost(n int) int { return budget.Cost(len(a.B)+n, copies) }

// mayGrow reports whether the answers can grow without waiting for the memory budget.
func (a *answers) mayGrow() bool { return a.memory.Try(a.cost(0)) }

// reserveRead reserves memory for reading records from a log and replying with them, and
// returns how many bytes may be read, given a minimum and a maximum. It blocks until there is
// memory for the minimum. If the reply is already large, it blocks until there is memory for
// the maximum, so that fewer reads are needed.
func (a *answers) reserveRead(least, most int) (int, error) {
	if len(a.B) > budget.Allowance/2 {
		least = max(least, most)
	}
	if size := a.cost(least) + least; !a.memory.Try(size) {
		// The client may have disconnected during the wait, and serving it would delay other
		// waiters.
		if err := cmp.Or(a.memory.Await(size), a.broken()); err != nil {
			return 0, err
		}
	}
	most = max(most, min(a.lastRead, mostRead)) // the next batch is probably like the last
	return max(least, (a.memory.Offer(a.cost(most)+most)-a.cost(0))/2), nil
}
