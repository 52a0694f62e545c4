package logqueue

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

const testWait = 50 * time.Millisecond

// output takes one line for each value in gate, and all lines once gate is closed.
type output struct {
	gate  chan struct{}
	err   error
	lines []string
}

func (o *output) Write(line []byte) (int, error) {
	<-o.gate
	o.lines = append(o.lines, strings.TrimSpace(string(line)))
	return len(line), o.err
}

func newBlocked() (*Writer, *output) {
	out := &output{gate: make(chan struct{})}
	return New(out, testWait, func(dropped int64) { fmt.Fprint(out, "dropped ", dropped) }), out
}

// write writes a line of a quarter of the queue's size.
func write(t *testing.T, w *Writer, text string, want error) {
	t.Helper()
	if _, err := io.WriteString(w, text+strings.Repeat(" ", maxQueuedBytes/4-len(text))); !errors.Is(err, want) {
		t.Fatalf("writing %q: %v, want %v", text, err, want)
	}
}

// A panic flushes nothing, so a line must be in a healthy output when Write returns.
func TestHealthyOutputHasTheLineAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, out := newBlocked()
		close(out.gate)
		write(t, w, "a", nil)
		if !slices.Equal(out.lines, []string{"a"}) {
			t.Errorf("the output has %q", out.lines)
		}
		out.err = io.ErrClosedPipe
		write(t, w, "b", io.ErrClosedPipe)
	})
}

func TestBurstLargerThanTheQueueLosesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, out := newBlocked()
		close(out.gate)
		const writers, each = 4, 500
		var all sync.WaitGroup
		for writer := range writers {
			all.Go(func() {
				for i := range each {
					fmt.Fprintf(w, "%d %d%8000s", writer, i, "")
				}
			})
		}
		all.Wait()
		var next [writers]int
		for _, line := range out.lines {
			writer := line[0] - '0'
			if want := fmt.Sprint(writer, next[writer]); line != want {
				t.Fatalf("line %q, want %q", line, want)
			}
			next[writer]++
		}
		if len(out.lines) != writers*each {
			t.Errorf("%d lines were written", len(out.lines))
		}
	})
}

func TestBlockedOutput(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, out := newBlocked()
		for _, text := range []string{"a", "b", "c", "d"} {
			write(t, w, text, ErrQueued)
		}
		write(t, w, "e", ErrDropped)
		if got := w.Status(); got != (Status{Blocked: testWait, Dropped: 1}) {
			t.Errorf("only the first line should have waited: %+v", got)
		}
		w.Flush() // gives up

		out.gate <- struct{}{}
		synctest.Wait()
		write(t, w, "f", ErrDropped)
		out.gate <- struct{}{}
		synctest.Wait()
		write(t, w, "g", ErrQueued)

		close(out.gate)
		w.Flush()
		write(t, w, "h", nil)
		if want := []string{"a", "b", "c", "d", "dropped 2", "g", "h"}; !slices.Equal(out.lines, want) {
			t.Errorf("the output has %q, want %q", out.lines, want)
		}
		if got := w.Status(); got != (Status{Dropped: 2}) {
			t.Errorf("at the end: %+v", got)
		}
	})
}

// An output that is slow for every line delays only the first.
func TestSlowOutputStaysBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, out := newBlocked()
		write(t, w, "a", ErrQueued)
		time.AfterFunc(testWait, func() { out.gate <- struct{}{} })
		w.Flush()
		write(t, w, "b", ErrQueued)
		if blocked := w.Status().Blocked; blocked != 0 {
			t.Errorf("the second line has waited for %s", blocked)
		}
		close(out.gate)
	})
}
