package redis

import (
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/protocol/redis/resp"
)

// answers are the replies to the commands of a pipeline, in order. One that waits for the
// broker leaves a gap, which is filled when all that the pipeline waits for is there. All
// but ended belongs to the connection's goroutine.
type answers struct {
	resp.Writer
	ids idWriter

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

// written empties the answers once they are on their way.
func (a *answers) written() {
	a.B = a.B[:0]
	if cap(a.B) > gathered*2 {
		a.B = nil
	}
	if cap(a.spare) > gathered*2 {
		a.spare = nil
	}
}
