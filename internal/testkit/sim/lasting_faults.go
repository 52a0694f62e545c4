package sim

import (
	"fmt"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
)

// lastingFaults lists the faults that go on until the healing. Each function starts its fault on a node, and describes it.
var lastingFaults = []func(*lastingPhase, *node) string{
	(*lastingPhase).cutFromAll, (*lastingPhase).cutFromOne, (*lastingPhase).cutOneWay, (*lastingPhase).flap,
	(*lastingPhase).losePackets, (*lastingPhase).delayPackets, (*lastingPhase).narrowLinks,
	(*lastingPhase).hangDisk, (*lastingPhase).slowDownDisk, (*lastingPhase).fillDisk, (*lastingPhase).raiseMemoryAlarm,
	(*lastingPhase).freeze, (*lastingPhase).keepDown, (*lastingPhase).crashRepeatedly, (*lastingPhase).replaceSlowly,
}

func (l *lastingPhase) planFaults() {
	for _, n := range l.w.members() {
		if l.isSick(n) {
			l.planFault(n)
		}
	}
}

// planFault draws a lasting fault for a sick node, in addition to those that the node has kept. In half of the
// cases the node first gets the leadership of all its groups.
func (l *lastingPhase) planFault(n *node) {
	w := l.w
	start, onset := lastingFaults[l.rng.IntN(len(lastingFaults))], upTo(l.rng, latestOnset)
	l.lastOnset = max(l.lastOnset, w.clock.Mono()+onset)
	if l.rng.IntN(2) == 0 {
		l.after(max(onset-watchEvery, 0), func() { w.transfer(n.id) })
	}
	l.after(onset, func() {
		if n.down || n.paused {
			return
		}
		l.sick[n] = start(l, n)
		w.note("from now on node %d has %s", n.id, l.sick[n])
		w.cover.LastingFaults++
	})
}

// after is world.after for an event that must not outlast the phase.
func (l *lastingPhase) after(d time.Duration, f func()) {
	l.w.after(d, func() {
		if l.w.lasting == l {
			f()
		}
	})
}

// peersOf returns the ids of the other members, in random order.
func (l *lastingPhase) peersOf(n *node) (ids []record.NodeID) {
	for _, other := range l.w.members() {
		if other != n {
			ids = append(ids, other.id)
		}
	}
	l.rng.Shuffle(len(ids), func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
	return ids
}

// somePeersOf returns one of the other members or, half of the time, all of them.
func (l *lastingPhase) somePeersOf(n *node) []record.NodeID {
	peers := l.peersOf(n)
	if l.rng.IntN(2) == 0 {
		return peers[:1]
	}
	return peers
}

// setCut cuts or restores the links between a node and some peers, in both directions.
func (w *world) setCut(n *node, peers []record.NodeID, cut bool) {
	for _, id := range peers {
		w.cut[[2]record.NodeID{n.id, id}] = cut
		w.cut[[2]record.NodeID{id, n.id}] = cut
	}
}

func (l *lastingPhase) cutFromAll(n *node) string {
	l.w.setCut(n, l.peersOf(n), true)
	return "a cut from its peers"
}

func (l *lastingPhase) cutFromOne(n *node) string {
	peer := l.peersOf(n)[:1]
	l.w.setCut(n, peer, true)
	return fmt.Sprintf("a cut from node %d", peer[0])
}

func (l *lastingPhase) cutOneWay(n *node) string {
	peers := l.somePeersOf(n)
	if l.rng.IntN(2) == 0 {
		for _, id := range peers {
			l.w.cut[[2]record.NodeID{n.id, id}] = true
		}
		return fmt.Sprintf("a cut of its messages to %v", peers)
	}
	for _, id := range peers {
		l.w.cut[[2]record.NodeID{id, n.id}] = true
	}
	return fmt.Sprintf("a cut of the messages from %v", peers)
}

// oneOf draws one of some durations, which are given in seconds.
func (l *lastingPhase) oneOf(seconds ...float64) time.Duration {
	return time.Duration(seconds[l.rng.IntN(len(seconds))] * float64(time.Second))
}

func (l *lastingPhase) flap(n *node) string {
	peers, down, up := l.somePeersOf(n), l.oneOf(1, 3, 5, 10), l.oneOf(0.5, 1, 2, 5, 15)
	var cut func()
	cut = func() {
		l.w.setCut(n, peers, true)
		l.after(around(l.rng, down), func() {
			l.w.setCut(n, peers, false)
			l.after(around(l.rng, up), cut)
		})
	}
	cut()
	return fmt.Sprintf("links to %v that are down for about %v, and up for about %v", peers, down, up)
}

func (l *lastingPhase) losePackets(n *node) string {
	percent := 20 + 10*l.rng.IntN(5)
	n.links = &badLinks{loss: float64(percent) / 100}
	return fmt.Sprintf("a loss of %d %% of its packets", percent)
}

func (l *lastingPhase) delayPackets(n *node) string {
	n.links = &badLinks{latency: l.oneOf(0.2, 0.5, 1, 3)}
	return fmt.Sprintf("a delay of %v on its links", n.links.latency)
}

func (l *lastingPhase) narrowLinks(n *node) string {
	n.links = &badLinks{bytesPerSecond: 1 << (10 + l.rng.IntN(4))}
	return fmt.Sprintf("links of %d bytes a second", n.links.bytesPerSecond)
}

func (l *lastingPhase) hangDisk(n *node) string {
	n.hung, n.mayFail, n.keptDown = true, true, true
	return "a hung disk"
}

func (l *lastingPhase) slowDownDisk(n *node) string {
	n.slow = l.oneOf(0.3, 0.8, 2, 5)
	n.mayFail = true // behind a long backlog, a write can wait until the watchdog ends the process
	return fmt.Sprintf("a disk that takes %v for a sync", n.slow)
}

func (l *lastingPhase) fillDisk(n *node) string {
	n.setQuota(l.rng.Int64N(4*quotaMargin) - 3*quotaMargin)
	return "a full disk"
}

func (*lastingPhase) raiseMemoryAlarm(n *node) string {
	n.lowOnMemory = true
	return "a memory alarm"
}

// memory implements broker.Options.Memory. Without an alarm the node has no limit.
func (n *node) memory() shard.Memory {
	if !n.lowOnMemory {
		return shard.Memory{}
	}
	return shard.Memory{Used: 1 << 30, Limit: 1 << 30, Low: true}
}

func (*lastingPhase) freeze(n *node) string {
	n.pause()
	return "a frozen process"
}

func (*lastingPhase) keepDown(n *node) string {
	n.keptDown = true
	n.powerOff()
	return "no power"
}

func (l *lastingPhase) crashRepeatedly(n *node) string {
	up := l.oneOf(1, 5, 15, 25)
	var crash func()
	crash = func() {
		if !n.down {
			n.crash(n.disk.killed())
		}
		l.after(upTo(l.rng, 5*time.Second), func() {
			n.restart()
			l.after(around(l.rng, up), crash)
		})
	}
	crash()
	return fmt.Sprintf("a process that crashes after about %v", up)
}

// replaceSlowly replaces the node by one with narrow links. If the operator cannot replace it now, the node stays down.
func (l *lastingPhase) replaceSlowly(old *node) string {
	if old.gateway || old.mayLeave || !l.w.replaceable(old) {
		return l.keepDown(old)
	}
	n := l.w.replace(old, "it is lost")
	l.sick[n] = l.narrowLinks(n)
	for _, c := range l.probes {
		if c.home == old {
			c.home = n
		}
	}
	return "been replaced"
}
