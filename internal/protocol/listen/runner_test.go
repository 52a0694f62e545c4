package listen

import (
	"bytes"
	"sync/atomic"
	"testing"
	"time"
)

// stepper is a Helper whose Help returns false while busy is set. It counts the requests.
type stepper struct {
	busy     bool
	requests atomic.Int64
}

func (s *stepper) Help() bool   { return !s.busy }
func (s *stepper) NoteRequest() { s.requests.Add(1) }

// lentOnce hands the socket to the poller, and returns the bytes that the poller read but did
// not handle.
func lentOnce(t *testing.T, r *Runner, wake <-chan struct{}) []byte {
	t.Helper()
	if !r.MayLend() {
		t.Fatal("the socket may not be lent")
	}
	left := make(chan []byte, 1)
	go func() { left <- r.Lend(nil, wake, nil) }()
	select {
	case b := <-left:
		return b
	case <-time.After(20 * time.Second):
		t.Fatal("Lend does not return")
		return nil
	}
}

// staysFor counts the reads that the connection's goroutine does before the socket may be
// handed to the poller again.
func staysFor(r *Runner) (reads int) {
	for ; r.KeepsSocket(); reads++ {
		r.Read(1)
	}
	return reads
}

// In this test each request is one byte. The poller handles leading '.' bytes, and hands the
// socket back at any other byte.
func TestRunner(t *testing.T) {
	p := NewPoller(1)
	defer p.Close()
	w := watch(t, p)
	broker := &stepper{}
	r := NewRunner(broker, 100)
	if r.MayLend() || r.KeepsSocket() {
		t.Error("a connection that the poller does not know is lent to it")
	}
	ran := make(chan int, 100)
	r.Watch(p, w.socket, func(b []byte, _ bool) (n int, more bool) {
		if !r.Polled || r.MayHelp(1) {
			t.Error("the poller is taken for the connection's own goroutine")
		}
		n = len(b) - len(bytes.TrimLeft(b, "."))
		ran <- n
		return n, true
	})
	defer r.Close()

	w.send(t, []byte("..x."))
	if left := lentOnce(t, &r, nil); string(left) != "x." || <-ran != 2 {
		t.Errorf("the poller leaves %q", left)
	}
	if n := staysFor(&r); n != keepReads || r.Polled {
		t.Errorf("the connection's own goroutine goes on for %d reads", n)
	}
	if n := broker.requests.Load(); n != 1+keepReads {
		t.Errorf("the broker learns of %d reads, after one by the poller and %d by the connection", n, keepReads)
	}
	wake := make(chan struct{}, 1)
	w.send(t, []byte("."))
	go func() { <-ran; wake <- struct{}{} }()
	if left := lentOnce(t, &r, wake); left != nil || !r.MayLend() {
		t.Errorf("woken, it is left %q", left)
	}

	r.Read(101)
	if n := staysFor(&r); n != keepReads {
		t.Errorf("after a large read it goes on for %d", n)
	}
	r.Help()
	r.Read(1)
	r.Help()
	if n := staysFor(&r); n != keepReads || !r.MayHelp(maxHelpedBytes) || r.MayHelp(maxHelpedBytes+1) {
		t.Errorf("having helped it goes on for %d reads", n)
	}
	broker.busy = true
	if r.KeepsSocket() {
		t.Error("it stays without a reason")
	}
	r.Help()
	if r.KeepsSocket() {
		t.Error("the broker needed no help, and it goes on reading all the same")
	}
	r.Read(101)
	r.Idle()
	if !r.MayLend() {
		t.Error("a connection that rests is not lent")
	}
	_ = w.own.Close()
	if left := lentOnce(t, &r, nil); left != nil || r.MayLend() {
		t.Error("a closed socket may be lent")
	}
}
