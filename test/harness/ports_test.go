package harness

import (
	"net"
	"os"
	"os/exec"
	"sync"
	"testing"
)

func TestAReservedPortIsFreeWhileProcessesStart(t *testing.T) {
	var starters sync.WaitGroup
	for range 4 {
		starters.Go(func() {
			for range 25 {
				_ = exec.CommandContext(t.Context(), os.Args[0], "-test.list=^$").Run()
			}
		})
	}
	started := make(chan struct{})
	go func() {
		starters.Wait()
		close(started)
	}()
	defer func() { <-started }()
	for {
		select {
		case <-started:
			return
		default:
		}
		if !listensOnReserved(t) {
			return
		}
	}
}

func TestAListenersPortIsNotFree(t *testing.T) {
	l, err := net.Listen("tcp", Reserve(t))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	if isFree(l.Addr().(*net.TCPAddr).Port) {
		t.Errorf("%v counts as free", l.Addr())
	}
}

// cleanups lets a test release each port before it reserves the next.
type cleanups struct {
	testing.TB
	all []func()
}

func (c *cleanups) Cleanup(fn func()) { c.all = append(c.all, fn) }

func (c *cleanups) run() {
	for _, fn := range c.all {
		fn()
	}
}

func listensOnReserved(t *testing.T) bool {
	c := &cleanups{TB: t}
	l, err := net.Listen("tcp", Reserve(c))
	if err != nil {
		t.Error(err)
		return false
	}
	_ = l.Close()
	c.run()
	return true
}

func TestAReleasedPortIsNotReservedAgainSoon(t *testing.T) {
	seen := map[string]bool{}
	for range 1000 {
		c := &cleanups{TB: t}
		address := Reserve(c)
		c.run()
		if seen[address] {
			t.Fatalf("%s returns after %d reservations", address, len(seen))
		}
		seen[address] = true
	}
}
