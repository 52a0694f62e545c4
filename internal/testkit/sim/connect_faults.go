package sim

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
)

const (
	// outsideTimeout is how long a connector waits for an answer. It stands for the drivers' time limits.
	outsideTimeout = 5 * time.Second
	// outsideFaultEvery is the mean time between the starts of two faults of one system.
	outsideFaultEvery = 25 * time.Second
	// deposeEvery is the mean time between two requests to one system whose senders are deposed.
	deposeEvery = 30 * time.Second
)

var errOutside = plugin.Temporary(errors.New("the connection is lost"))

// outsideSystem is the network's way to a system that connectors use, with its faults. The system cannot
// tell a deposed task from its successor, and serves a request whatever has become of its sender.
type outsideSystem struct {
	w    *world
	rng  *rand.Rand
	name string
	// latency is the most that a request or an answer takes without a fault.
	latency time.Duration
	// Until faultEnds, the requests of faultyNode, or of all nodes if that is nil, take up to delay longer and
	// fail with the probability failures.
	faultEnds, delay time.Duration
	faultyNode       *node
	failures         float64
	// The sender of the first request after deposeAt is deposed.
	deposeAt time.Duration
	// underway counts the requests that the system has yet to serve.
	underway int
}

func newOutsideSystem(w *world, rng *rand.Rand, name string) *outsideSystem {
	latency := []time.Duration{2 * time.Millisecond, 20 * time.Millisecond, 60 * time.Millisecond}[rng.IntN(3)]
	return &outsideSystem{w: w, rng: rng, name: name, latency: latency, deposeAt: w.clock.Mono() + upTo(rng, deposeEvery)}
}

// hasFaults reports whether random faults may happen now.
func (s *outsideSystem) hasFaults() bool { return !s.w.healed && !s.w.connect.calm }

// planFault schedules the next fault, and that one the one after it.
func (s *outsideSystem) planFault() {
	s.w.after(around(s.rng, outsideFaultEvery), func() {
		if !s.hasFaults() {
			return
		}
		s.faultEnds, s.delay, s.faultyNode = s.w.clock.Mono()+upTo(s.rng, 12*time.Second), 0, nil
		s.failures = []float64{0, 0.3, 1}[s.rng.IntN(3)]
		if s.failures == 0 {
			s.delay = upTo(s.rng, 2*outsideTimeout)
		}
		if s.rng.IntN(3) == 0 {
			s.faultyNode = s.w.nodes[s.rng.IntN(len(s.w.nodes))]
		}
		s.w.note("%s fails %v of the requests and takes up to %v, until %v", s.name, s.failures, s.delay, s.faultEnds)
		s.planFault()
	})
}

// send sends a request, and returns when it arrives. One that fails is served then, seconds later, or never.
func (s *outsideSystem) send(from *process, serve func()) (latency time.Duration, fails bool) {
	latency = upTo(s.rng, s.latency)
	if s.w.clock.Mono() < s.faultEnds && !s.w.healed && (s.faultyNode == nil || s.faultyNode == from.n) {
		latency, fails = latency+upTo(s.rng, s.delay), s.rng.Float64() < s.failures
	}
	if now := s.w.clock.Mono(); now > s.deposeAt && s.hasFaults() {
		s.deposeAt = now + around(s.rng, deposeEvery)
		latency += upTo(s.rng, s.depose(from))
	}
	served := latency
	if fails {
		switch s.rng.IntN(3) {
		case 0:
			return latency, true
		case 1:
			served += upTo(s.rng, maxWriteLateness)
		}
	}
	s.underway++
	s.w.after(served, func() {
		s.underway--
		serve()
	})
	return latency, fails
}

// depose moves the leaders to another node, if there is one, while a process is in the middle of a request.
// Its job runtime stalls for the returned time, so its connectors go on beside their successors.
func (s *outsideSystem) depose(p *process) time.Duration {
	w, stall := s.w, upTo(s.rng, outsideTimeout)
	p.workerStalled = w.clock.Mono() + stall
	if i := slices.Index(w.nodes, p.n); i >= 0 && len(w.nodes) > 1 {
		successor := w.nodes[(i+1)%len(w.nodes)]
		w.note("node %d is deposed during a request to %s", p.n.id, s.name)
		w.after(0, func() { w.transfer(successor.id) })
	}
	return stall
}

// call sends a request from a coroutine, and returns the error of serve. A request that fails ends with a
// reset or hangs. serve may run after call has returned, so it must not use the connector's memory.
func (s *outsideSystem) call(ctx context.Context, from *process, serve func() error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	var result error
	latency, fails := s.send(from, func() { result = serve() })
	answered := make(chan struct{})
	if !fails || s.rng.IntN(4) > 0 {
		from.later(latency+upTo(s.rng, s.latency), func() { close(answered) })
	}
	limited, cancel := tasks{from}.WithTimeout(ctx, outsideTimeout)
	defer cancel()
	if !(tasks{from}).Wait(limited, answered) || fails {
		return cmp.Or(ctx.Err(), errOutside)
	}
	return result
}

// pause suspends a coroutine for d, or until the context ends.
func (s tasks) pause(ctx context.Context, d time.Duration) {
	limited, cancel := s.WithTimeout(ctx, d)
	defer cancel()
	s.Wait(limited)
}
