package redis

import (
	"cmp"
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/lib/budget"
	"github.com/polylog-mq/polylog/internal/protocol/redis/resp"
)

// answers are the replies to the commands of a pipeline, in order. One that waits for the
// broker leaves a gap, which is filled when all that the pipeline waits for is there. All
// but ended belongs to the connection's goroutine.
type answers struct {
	resp.Writer
	ids idWriter
	// memory is reserved for B, and for what is read to be written there.
	memory budget.Reservation
	// lastRead is the bytes of the latest read of a log.
	lastRead int
	// broken returns an error if the client can no longer receive answers.
	broken func() error

	// answering is the command whose answer is being written, nil if none was run.
	answering *command

	gaps []gap
	// under counts what is under way, and one more unless that is waited for: who makes
	// it 0 says so.
	under atomic.Int32
	all   chan struct{}
	spare []byte
}

// gap is where an answer is missing.
type gap struct {
	at int // in B
	by filler
	n  int // given to fill
	of *command
}

// filler writes an answer that the broker has given. It is asked once nothing is under way.
type filler interface {
	fill(w *resp.Writer, n int)
}

func (a *answers) init() {
	a.all = make(chan struct{}, 1)
	a.under.Store(1)
}

// leave leaves a gap.
func (a *answers) leave(by filler, n int) { a.gaps = append(a.gaps, gap{len(a.B), by, n, a.answering}) }

// began says that something more is waited for, of which ended tells the end.
func (a *answers) began() { a.under.Add(1) }

// ended may be called from any goroutine.
func (a *answers) ended() {
	if a.under.Add(-1) == 0 {
		a.all <- struct{}{}
	}
}

// wait returns when nothing is under way. help is called before: it may end something.
func (a *answers) wait(help func()) {
	if a.under.Load() == 1 {
		return
	}
	help()
	if a.under.Add(-1) > 0 {
		<-a.all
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

// written empties the answers once they are on their way. It keeps buffers of up to kept bytes.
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

// reserveRead reserves memory for reading from least to most bytes of a log and answering
// with them, and returns how many. It waits for least; a large answer waits for most, so that
// it needs few turns.
func (a *answers) reserveRead(least, most int) (int, error) {
	if len(a.B) > budget.Allowance/2 {
		least = max(least, most)
	}
	if size := a.cost(least) + least; !a.memory.Try(size) {
		// Many waiters may have left meanwhile, and answering them would delay the others.
		if err := cmp.Or(a.memory.Await(size), a.broken()); err != nil {
			return 0, err
		}
	}
	most = max(most, min(a.lastRead, mostRead)) // the next batch is probably like the last
	return max(least, (a.memory.Offer(a.cost(most)+most)-a.cost(0))/2), nil
}
