package sim

import (
	"context"
	"time"

	"github.com/polylog-mq/polylog/internal/cluster/membership"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/backup"
)

// clockBugs names the scenario that is written to catch each planted bug of time.
var clockBugs = map[fault.Bug]string{
	fault.StampBeforeAgreement: "start-with-wrong-clock", fault.RewindWithoutStep: "clocks-behind",
	fault.RewindSkipsLeases: "clocks-ahead", fault.RewindDropsDelayed: "clocks-ahead", fault.RestoreForgetsOffset: "restored-rewind",
	fault.StepAfterRewind: "transfer-after-rewind",
}

const (
	// longTTL is the default retention of SQS, which a step must not cut short.
	longTTL = 4 * 24 * time.Hour
	// punctual is how late a timer may fire.
	punctual = 3 * time.Second
)

func timersOnly(nodes int, lasts time.Duration) func(*Options) {
	return func(o *Options) {
		o.Nodes, o.Queues, o.Safety, o.NetDelay, o.SyncTime = nodes, 0, lasts, time.Millisecond, time.Millisecond
	}
}

// setMinorityWrong gives the leader's clock one error after the other, while timers run.
func (w *world) setMinorityWrong() {
	w.steady = true
	w.after(time.Second, func() { w.checkTTL(30*time.Minute, 140*time.Second, false) })
	for i, skew := range append([]time.Duration{7 * time.Second, -7 * time.Second, time.Minute}, clockErrors...) {
		at := time.Duration(i) * 10 * time.Second
		w.after(at+3*time.Second, func() { w.checkTimers(punctual) })
		w.after(at+5*time.Second, func() {
			wrong := w.leader(1)
			w.setClocks(0)
			wrong.skew = skew
			w.after(4*time.Second, func() {
				w.alive(func(n *node) {
					if s := n.members.ClockStatus(); (s.Offsets[wrong.id]-skew).Abs() > time.Second || len(s.Offsets) > 1 || len(s.Ahead) > 0 {
						w.fail("the clock of node %d is off by %v, and node %d reports %+v", wrong.id, skew, n.id, s)
					}
				})
			})
		})
	}
}

// startWithWrongClock restarts two nodes of three, whose clocks disagree, and much later the third.
func (w *world) startWithWrongClock() {
	w.steady = true
	w.after(time.Second, func() { w.checkTTL(30*time.Minute, 40*time.Second, false) })
	w.after(4*time.Second, func() {
		w.alive((*node).stop)
		wrong := w.nodes[0]
		wrong.skew = 50 * time.Minute
		wrong.restart()
		w.nodes[1].restart()
		w.when(func() bool { return w.leader(1) != nil }, func() { w.transfer(wrong.id) })
	})
	w.after(18*time.Second, w.nodes[2].restart)
	w.after(25*time.Second, func() { w.checkTimers(punctual) })
}

// startWithClockBehind restarts two nodes of three under load. The leader's clock is a year behind,
// and it must refuse no producer's timestamp while the two disagree.
func (w *world) startWithClockBehind() {
	w.makeActors()
	w.after(4*time.Second, func() {
		w.alive((*node).powerOff)
		wrong := w.nodes[0]
		wrong.skew = -year
		wrong.restart()
		w.nodes[1].restart()
		w.when(func() bool { return w.leader(1) != nil }, func() { w.transfer(wrong.id) })
	})
	w.after(10*time.Second, w.nodes[2].restart)
}

// runAhead lets all clocks run a year ahead for 18 s. The nodes then rewind by themselves, and a reset by the
// operator changes nothing more.
func (w *world) runAhead() {
	w.steady = true
	w.after(time.Second, func() { w.checkTTL(longTTL, 65*time.Second, false) })
	w.after(3*time.Second, func() { w.setClocks(year) })
	w.after(5*time.Second, func() { w.checkTimers(punctual) })
	w.after(18*time.Second, func() { w.checkTimers(25 * time.Second) }) // each leader begins the TTL anew
	w.after(21*time.Second, func() { w.setClocks(0) })
	if len(w.nodes) == 1 {
		w.after(23*time.Second, w.resetClock)
	}
	w.after(27*time.Second, func() { w.checkTimers(punctual) })
	w.after(54*time.Second, func() { w.checkTimers(punctual) })
	w.after(56*time.Second, func() {
		w.alive((*node).powerOff)
		for _, n := range w.nodes {
			n.restart()
		}
	})
	w.expect("log time is rewound", func() bool { return w.nodes[0].host.Group(1).TimeOffset() > 0 && !w.leader(1).host.TimeInDoubt() })
}

func (w *world) resetClock() {
	w.command(w.nodes[0], func(ctx context.Context, m *membership.Manager) error { return m.ResetClock(ctx) }, func(err error) {
		if err != nil {
			w.fail("resetting the clock: %v", err)
		}
	})
}

// transferAfterRewind corrects all clocks, and makes a node lead that has not yet learnt of that. Its step
// forward would expire a message that the rewind has dated anew.
func (w *world) transferAfterRewind() {
	w.steady = true
	const ahead = 30 * time.Minute
	transferred := false
	w.after(3*time.Second, func() { w.setClocks(ahead) })
	w.after(7*time.Second, func() { w.checkTTL(10*time.Minute, 15*time.Second, false) })
	var watch func()
	watch = func() {
		if n := w.leader(1); n != nil && n.host.Group(1).TimeOffset() > 0 {
			w.alive(func(next *node) {
				if !transferred && next.time.Now().Sub(w.clock.Now()) > ahead/2 {
					transferred = true
					w.transfer(next.id)
				}
			})
		}
		if !transferred {
			w.after(5*time.Millisecond, watch)
		}
	}
	w.after(10300*time.Millisecond, func() { // just before the leader compares clocks, so that it learns of it first
		w.setClocks(0)
		watch()
	})
	w.expect("a node with the old time has taken over", func() bool { return transferred })
}

// rewindUnderLoad lets all clocks run ahead twice under all kinds of clients, which must then finish.
func (w *world) rewindUnderLoad() {
	w.makeActors()
	for _, at := range []time.Duration{10 * time.Second, 22 * time.Second} {
		w.after(at, func() {
			const ahead = 3 * time.Hour // less than the streams' deduplication window
			w.setClocks(ahead)
			w.fastest, w.jumped = ahead, w.jumped+ahead
		})
		w.after(at+6*time.Second, func() { w.setClocks(0) })
	}
	w.after(32*time.Second, w.nodes[1].powerOff)
	w.expect("log time is rewound", func() bool { return w.nodes[0].host.Group(1).TimeOffset() > 0 })
}

func withAllTimers(o *Options) {
	withTransactions(o)
	o.Queues, o.ShareConsumers, o.Streams, o.Safety = 0, 2, true, 35*time.Second
}

// runBehind sets all clocks to 1970 for a while. Their correction must not age anything.
func (w *world) runBehind() {
	w.steady = true
	w.after(3*time.Second, func() { w.setClocks(-56 * year) })
	w.after(7*time.Second, func() { w.checkTTL(time.Hour, 40*time.Second, false) })
	w.after(15*time.Second, func() { w.setClocks(0) })
	w.after(33*time.Second, func() { w.checkTimers(punctual) })
}

// stopForLong stops all nodes for two hours, and later lets their machines sleep as long.
func (w *world) stopForLong() {
	w.steady = true
	w.after(time.Second, func() { w.checkTTL(time.Hour, 11*time.Second, true) })
	w.after(4*time.Second, func() {
		w.alive((*node).stop)
		w.setClocks(2 * time.Hour)
		for _, n := range w.nodes {
			n.restart()
		}
	})
	w.after(14*time.Second, func() { w.checkTimers(punctual) })
	w.after(28*time.Second, func() { w.checkTTL(time.Hour, 7*time.Second, true) })
	w.after(32*time.Second, func() { w.setClocks(4 * time.Hour) })
	w.after(36*time.Second, func() { w.checkTimers(punctual) })
}

// restoreRewound restores a base that was made after a rewind, and that no entry follows.
func (w *world) restoreRewound() {
	p := &timerProbe{w: w, name: "delay", delay: time.Minute}
	w.after(3*time.Second, func() { w.setClocks(year) })
	w.after(6*time.Second, func() { w.setClocks(0) })
	w.after(8*time.Second, w.resetClock)
	w.after(12*time.Second, p.start)
	w.after(16*time.Second, func() {
		w.nodes[0].broker.Metadata.ChangeBackup(&backup.Request{NewBases: true}, func(record.Index, error) {})
		w.nodes[0].touch()
	})
	w.after(50*time.Second, func() {
		cuts := w.tiering.keptCuts()
		r := w.newGuest(clock.NewVirtual(w.clock.Now()), newSharedBucket(w.tiering.bucket.Clone()))
		defer r.close()
		if r.restore(cuts[len(cuts)-1].timeline, false) != nil {
			p.expect(r, 10*time.Second, false)
			p.expect(r, 30*time.Second, true)
			r.until(35 * time.Second)
		}
		if r.failure != nil {
			w.fail("after a restore: %v", r.failure)
		}
	})
}
