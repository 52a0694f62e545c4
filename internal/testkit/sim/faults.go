package sim

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/polylog-mq/polylog/internal/record"
)

// faultKind is a kind of injected fault.
type faultKind uint8

const (
	powerCut faultKind = iota
	cutAtOperation
	everybodyDown
	pause
	oneWay
	isolate
	lossy
	slowDisk
	failingDisk
	fullDisk
	clockJump
	transfer
	bitFlip
	cutAfterVote
	memberLost
	killed
	stopped
	failingReads
	rolledBack
	drained
	stalledLinks
	laggingGroup
	faultKinds
)

// The faults of the bucket are drawn separately, and only in runs that have one.
const (
	bucketDown = faultKinds + iota
	bucketSlow
	bucketFlaky
)

func (k faultKind) String() string {
	return [...]string{
		"power cut", "power cut at an operation", "power cut everywhere", "pause", "one-way cut", "isolation", "lossy network",
		"slow disk", "failing disk", "full disk", "clock jump", "leader transfer", "bit flip", "power cut after a vote",
		"lost member", "kill", "stop", "failing reads", "rolled-back disk", "drain and restart",
		"stalled connections", "lagging group", "bucket outage", "slow bucket", "flaky bucket",
	}[k]
}

// plannedFault is one fault of the schedule. The schedule is drawn before the run, so dropping
// one fault does not change the others.
type plannedFault struct {
	number int
	kind   faultKind
	at     time.Duration
	lasts  time.Duration
	node   int
	a, b   int // random parameters; their meaning depends on the kind
}

func (f *plannedFault) String() string {
	return fmt.Sprintf("fault %d: %v, node %d, for %v", f.number, f.kind, f.node+1, f.lasts.Round(time.Millisecond))
}

// schedule draws the run's faults and sets their timers.
func (w *world) schedule() {
	at := 5 * time.Second
	for {
		at += around(w.faults, w.o.FaultEvery)
		if at > w.o.Safety-2*time.Second {
			break
		}
		f := plannedFault{
			number: len(w.plan), at: at, kind: faultKind(w.faults.IntN(int(faultKinds))), node: w.faults.IntN(w.o.Nodes + w.o.Gateways),
			lasts: upTo(w.faults, 6*time.Second), a: w.faults.IntN(60), b: w.faults.IntN(1 << 20),
		}
		w.plan = append(w.plan, f)
	}
	if w.tiering != nil {
		w.tiering.planFaults()
	}
	for i := range w.plan {
		f := &w.plan[i]
		if w.o.dropped(f.number) {
			continue
		}
		w.after(f.at, func() {
			if w.o.Grows || w.o.scales() {
				f.node = f.b
			}
			members := w.members()
			f.node %= len(members)
			if !w.healed && w.inject(f, members[f.node]) {
				w.note("%v", f)
				w.cover.Faults++
				w.disturb(f.lasts)
			}
		})
	}
}

// inject injects a fault, unless it would make the cluster unrecoverable.
func (w *world) inject(f *plannedFault, n *node) bool {
	until := func(undo func()) {
		w.after(f.lasts, func() {
			if w.lasting == nil { // otherwise the fault has been healed, or is to last
				undo()
			}
		})
	}
	if n.down && f.kind != lossy && f.kind != everybodyDown {
		return false
	}
	switch f.kind {
	case powerCut:
		n.powerOff()
		if f.b%2 == 0 {
			n.cutOpening = 1 + f.a // cut the power again during recovery
		}
		until(n.restart)
	case cutAtOperation:
		n.cutAt(f.a, opWrite)
		until(func() {
			n.powerOff()
			n.restart()
		})
	case everybodyDown:
		for _, o := range w.members() {
			o.powerOff()
			w.after(upTo(w.faults, f.lasts), o.restart)
		}
	case pause:
		n.pause()
		until(n.resume)
	case killed:
		n.crash(n.disk.killed())
		until(n.restart)
	case stopped:
		n.stop()
		until(n.restart)
	case failingReads:
		n.failReads(f)
	case clockJump:
		w.jumpClock(f, n)
	case transfer:
		w.transfer(w.nodes[f.a%len(w.nodes)].id)
	case slowDisk:
		n.slow = time.Duration(f.b%1500) * time.Millisecond
		until(func() { n.slow = 0 })
	case failingDisk:
		n.failDisk(f)
	case fullDisk:
		d := n.disk
		d.capacity = d.used + int64(f.a)*4096
		until(func() { n.disk.capacity = 0 })
	case bucketDown, bucketSlow, bucketFlaky:
		w.tiering.inject(f, n)
	default:
		return w.injectInCluster(f, n, until)
	}
	return true
}

// injectInCluster injects a fault that needs more than one node.
func (w *world) injectInCluster(f *plannedFault, n *node, until func(func())) bool {
	if len(w.nodes) == 1 {
		return false
	}
	members := w.members()
	other := members[(f.node+1+f.a%(len(members)-1))%len(members)]
	switch f.kind {
	case oneWay:
		link := [2]record.NodeID{n.id, other.id}
		w.cut[link] = true
		until(func() { delete(w.cut, link) })
	case isolate:
		var links [][2]record.NodeID
		for _, o := range members {
			links = append(links, [2]record.NodeID{n.id, o.id}, [2]record.NodeID{o.id, n.id})
		}
		for _, l := range links {
			w.cut[l] = true
		}
		until(func() {
			for _, l := range links {
				delete(w.cut, l)
			}
		})
	case lossy:
		w.loss = 0.3
		until(func() { w.loss = w.o.Loss })
	case rolledBack:
		return !n.gateway && w.rollBack(n, f.lasts)
	case drained:
		w.drain(n, f.lasts)
	case stalledLinks:
		w.stall(f, cmp.Or(w.strictConsumer(), n))
	case laggingGroup:
		w.lag(f, n)
	case bitFlip:
		return !n.gateway && n.flipBit()
	case memberLost:
		if n.gateway {
			return w.loseGateway(n, f.b%2 == 0)
		}
		return !w.o.Grows && w.replace(n, "it is lost") != nil
	case cutAfterVote:
		for _, o := range w.nodes {
			o.votes = true
		}
		if l := w.leader(record.MetadataShard); l != nil && !l.paused {
			l.powerOff()
			until(l.restart)
		}
	}
	return true
}

// cutAt cuts the node's power at its k-th operation on the WAL or the segments. Operations
// whose diskOp value is below the given one are not counted.
func (n *node) cutAt(k int, least diskOp) {
	p := n.process
	n.disk.before = func(op diskOp, name string) error {
		if op < least || strings.Contains(name+"/", pebbleDir) || p.over() {
			return nil
		}
		k--
		if k == 0 {
			n.w.note("power cut on node %d in %s", n.id, name)
			p.dead, p.left = true, n.disk.crash(n.w.disks.Uint64(), n.w.o.Survival)
			n.w.after(upTo(n.w.disks, 2*time.Second), n.restart)
			n.touch()
		}
		return nil
	}
}

// failDisk makes the next write or sync of the WAL, the segments or the checkpoint fail.
func (n *node) failDisk(f *plannedFault) {
	part := []string{"/wal/", "/segment/", pebbleDir}[f.a%3]
	want := []diskOp{opWrite, opSync}[f.b%2]
	n.mayFail = true
	n.w.unrepeatable = n.w.unrepeatable || part == pebbleDir
	p := n.process
	n.disk.before = func(op diskOp, name string) error {
		if op == want && strings.Contains(name, part) && !p.over() {
			return syscall.EIO
		}
		return nil
	}
	n.w.after(f.lasts, func() {
		if !p.over() {
			n.disk.before = nil
		}
	})
}

// failReads makes reads of the WAL or of segments fail. Either all reads fail for a while, or a
// single read fails during the next recovery.
func (n *node) failReads(f *plannedFault) {
	if f.b%2 == 0 {
		n.powerOff()
		n.badOpening = 1 + f.a
		n.w.after(f.lasts, n.restart)
		return
	}
	n.mayFail = true
	p := n.process
	n.disk.before = func(op diskOp, name string) error {
		if op == opRead && !strings.Contains(name+"/", pebbleDir) && !p.over() {
			return syscall.EIO
		}
		return nil
	}
	n.w.after(f.lasts, func() {
		if !p.over() {
			n.disk.before = nil
		}
	})
}

// failOpening makes the k-th read of the WAL or of segments fail.
func (n *node) failOpening(k int) {
	n.disk.before = func(op diskOp, name string) error {
		if op != opRead || strings.Contains(name+"/", pebbleDir) {
			return nil
		}
		k--
		if k != 0 {
			return nil
		}
		n.w.note("node %d cannot read %s", n.id, name)
		n.mayFail = true
		return syscall.EIO
	}
}

// flipBit flips a bit on the node's disk. At most one node is ever damaged.
func (n *node) flipBit() bool {
	if n.rolledBack || n.w.changing != "" || n.w.o.Grows {
		return false
	}
	for _, o := range n.w.nodes {
		if o != n && o.hurt() {
			return false
		}
	}
	name, at := n.disk.flip(n.w.disks, []string{"/wal/", "/segment/"}[n.w.disks.IntN(2)])
	if name == "" {
		return false
	}
	n.w.note("bit flip on node %d in %s at %d", n.id, name, at)
	n.damaged, n.mayFail = true, true
	return true
}

// transfer hands the leadership of every group to a node.
func (w *world) transfer(to record.NodeID) {
	for g := range w.groupCount() {
		if n := w.leader(g); n != nil && n.id != to && !n.paused {
			n.host.Group(g).HandOver(to, func(error) {})
			n.touch()
		}
	}
}

// drain has a node leave as a stopping server does, and then restarts it.
func (w *world) drain(n *node, down time.Duration) {
	p := n.process
	p.spawn(func() {
		p.members.Leave()
		w.after(clientLatency, func() {
			if p.over() {
				return
			}
			n.stop()
			if w.healed { // a node that has left is never again fit to get replicas
				n.restart()
			} else {
				w.after(down, n.restart)
			}
		})
	})
}

// stall delays other brokers' messages to a node by up to 3 s, without loss. Usually the node
// is then paused with those messages unread while every group changes its leader, so that it
// wakes up to deliveries from deposed leaders.
func (w *world) stall(f *plannedFault, n *node) {
	p, delay := n.process, f.lasts/2
	n.stalled = w.clock.Mono() + delay
	if f.b%4 == 0 {
		return
	}
	w.after(delay, func() {
		if w.healed || p.over() {
			return
		}
		w.note("node %d is paused", n.id)
		n.pause()
		for g := range w.groupCount() {
			l := w.leader(g)
			i := slices.IndexFunc(w.nodes, func(o *node) bool { return o != n && o != l && w.roster.latest.Placement(g).Has(o.id) })
			if l != nil && !l.paused && i >= 0 {
				l.host.Group(g).HandOver(w.nodes[i].id, func(error) {})
				l.touch()
			}
		}
		w.disturb(stallPause)
		w.after(stallPause, n.resume)
	})
}

// lag blocks one group's messages to a node, usually the metadata group's, and makes that node
// lead the other groups. The node then acts on a mix of current and stale state.
func (w *world) lag(f *plannedFault, n *node) {
	g := record.MetadataShard
	if f.b%3 == 0 {
		g = record.ShardID(1 + f.a%int(w.groupCount()-1))
	}
	n.deafTo = []record.ShardID{g}
	w.after(f.lasts/4, func() { w.transfer(n.id) })
	w.after(2*f.lasts, func() { n.deafTo = nil })
	w.disturb(2 * f.lasts)
}

// strictConsumer returns the node of a worker that has worker.patient set and consumes a strict
// queue (see queuePlan.strict) led by another node. It returns nil if there is no such worker.
func (w *world) strictConsumer() *node {
	for _, a := range w.actors {
		if k, ok := a.(*worker); ok && k.queue.strict() && k.patient && k.p != nil && !k.p.over() && k.p.n != w.leaderOf(k.queue) {
			return k.p.n
		}
	}
	return nil
}

// stallPause is long enough for a new leader to deliver without the paused node.
const stallPause = 3 * time.Second

// disturb records a fault of the given length. During the fault, and for proxyTimeout after it,
// the checks allow a new leader to fail to adopt leases.
func (w *world) disturb(lasts time.Duration) {
	w.disturbed = max(w.disturbed, w.clock.Mono()+lasts+proxyTimeout)
}
