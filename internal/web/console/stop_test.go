package console_test

import (
	"testing"
)

// TestStopWhileLooking stops a server while the console samples it.
func TestStopWhileLooking(t *testing.T) {
	w := start(t)
	work := w.queue("work", "dead")
	w.queue("dead", "")
	for range 20 {
		w.send(work, "x")
	}
	w.kill(work, 10)
	ended := make(chan struct{})
	began := make(chan struct{})
	go func() {
		defer close(ended)
		for i := range 2000 {
			w.c.Sample()
			if i == 3 {
				close(began)
			}
		}
	}()
	<-began
	w.s.Stop()
	<-ended
}
