package sim

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/cluster/membership"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	memberstate "github.com/polylog-mq/polylog/internal/state/member"
)

// The liveness mode puts a phase of lasting faults between the random faults and the healing:
//
//	random faults | a majority is healed, and the other nodes stay sick | everything is healed
//	   Safety     |                      Lasting                        |       Liveness

const (
	// promisedWait is the longest time for which a client may wait while a majority is healthy.
	promisedWait = 30 * time.Second
	// latestOnset is the latest time in the phase at which a lasting fault begins. It exceeds promisedWait,
	// so that some faults strike a cluster that has had its time to recover.
	latestOnset = 2 * promisedWait
	// maxLeaderChanges is how often a group may change its leader once it has had promisedWait to react to
	// the faults. It lets a sick node that seems to have recovered lead twice more.
	maxLeaderChanges = 4
	// watchEvery is the time between two checks of the clients and the nodes.
	watchEvery = 250 * time.Millisecond
)

// livenessBugs are the planted bugs that only the liveness mode catches.
var livenessBugs = []fault.Bug{fault.ContactResetsWindow, fault.MemoryKeepsLeaders, fault.HungDiskServes}

// OnlyLiveness returns the options with a short phase of random faults under a light load, followed by lasting faults.
func (o Options) OnlyLiveness() Options {
	o.Safety, o.Lasting, o.Pace = 30*time.Second, 5*time.Minute, time.Second
	o.FaultEvery = min(o.FaultEvery, 8*time.Second)
	o.Liveness = 3 * time.Minute // a node that has relapsed often waits for over a minute before it leads again
	o.Queues, o.Putters, o.Multi, o.Jobs, o.Connectors = 0, 0, false, false, false
	o.Grows, o.UnequalDisks, o.load = false, false, membership.LoadRules{}
	o.Level, o.Upgrades = memberstate.HighestLevel, false // before that level, nodes cannot report all of their troubles
	o.Tiers, o.Crowded, o.LocalBytes = false, false, 0
	return o
}

// lastingPhase is the state of the phase of lasting faults.
type lastingPhase struct {
	w   *world
	rng *rand.Rand
	// sick describes the lasting fault of each node outside the healthy majority.
	sick map[*node]string
	// healthySince holds the time from which each node of the majority has had no fault.
	healthySince map[*node]time.Duration
	// lastOnset is when the last of the lasting faults begins.
	lastOnset time.Duration
	leaders   map[record.ShardID]*leaderChanges
	probes    []*probe
}

// leaderChanges counts the terms in which a group has had a leader, under one revision of its placement.
type leaderChanges struct {
	revision uint32
	term     record.Term
	leaders  []record.NodeID
}

// runLastingPhase heals a majority, keeps the other nodes sick, and checks that clients are served.
func (w *world) runLastingPhase() {
	l := &lastingPhase{
		w: w, rng: rand.New(rand.NewPCG(w.o.Seed, 0x1a57)), lastOnset: w.clock.Mono(),
		sick: map[*node]string{}, healthySince: map[*node]time.Duration{}, leaders: map[record.ShardID]*leaderChanges{},
	}
	w.note("--- lasting faults")
	w.lasting, w.healed, w.loss = l, true, 0
	for _, a := range w.actors {
		a.finish()
	}
	if w.variant.lastingFault != nil {
		w.variant.lastingFault(l)
	} else {
		l.chooseSick()
		l.healMajority()
		l.planFaults()
	}
	l.startProbes()
	// A replica may move to a sick node. Nothing is promised if that leaves its group without a healthy majority.
	for end := w.clock.Mono() + w.o.Lasting; w.failure == nil && w.clock.Mono() < end && l.lacksMajority() == ""; {
		l.watch()
		w.until(w.clock.Mono() + watchEvery)
	}
	for _, c := range l.probes {
		c.stop()
	}
	w.lasting, w.healAt = nil, w.clock.Mono()
}

// isSick reports whether a node is outside the healthy majority.
func (l *lastingPhase) isSick(n *node) bool { return l.sick[n] != "" }

// isHealthy reports whether a node, which may be nil, counts toward the healthy majority.
func (l *lastingPhase) isHealthy(n *node) bool {
	return n != nil && n.listened && !n.hurt() && !l.isSick(n)
}

// lacksMajority names a group that has no majority of healthy voters, now or after its current move. It returns "" if there is none.
func (l *lastingPhase) lacksMajority() string {
	w := l.w
	for g := range w.groupCount() {
		p := w.roster.latest.Placement(g)
		moved := slices.Clone(p.Voters)
		if i := slices.Index(moved, p.Move.From); i >= 0 && p.Move.To != 0 {
			moved[i] = p.Move.To
		}
		for _, voters := range [][]record.NodeID{w.roster.group(g).newest, p.Voters, moved} {
			healthy := 0
			for _, id := range voters {
				if l.isHealthy(w.node(id)) {
					healthy++
				}
			}
			if len(voters) > 0 && healthy <= len(voters)/2 {
				return fmt.Sprintf("group %d has no healthy majority among %v", g, voters)
			}
		}
	}
	return ""
}

// chooseSick chooses the nodes that stay outside the majority: those with damaged data, and as many others as the
// groups can spare. A third of the time it stops at one, so that a gateway is sometimes the only sick node.
func (l *lastingPhase) chooseSick() {
	const earlier = "the faults that it had"
	w := l.w
	// While replicas are being spread, no choice would leave each group its majority for long.
	if l.lacksMajority() != "" || w.o.scales() && w.changing != "" {
		l.healMajority()
		w.await(func() string { return cmp.Or(w.changeUnfinished(), l.lacksMajority()) })
	}
	members := w.members()
	for _, n := range members {
		if n.hurt() {
			l.sick[n] = earlier
		}
	}
	l.rng.Shuffle(len(members), func(i, j int) { members[i], members[j] = members[j], members[i] })
	onlyOne := l.rng.IntN(3) == 0
	for _, n := range members {
		if !l.isHealthy(n) || len(members) == 1 || onlyOne && len(l.sick) > 0 {
			continue
		}
		l.sick[n] = earlier
		if l.lacksMajority() != "" {
			delete(l.sick, n)
		}
	}
}

// healMajority ends the faults of all nodes that are not sick, and of the links between them.
func (l *lastingPhase) healMajority() {
	w := l.w
	maps.DeleteFunc(w.cut, func(ends [2]record.NodeID, _ bool) bool {
		return !l.isSick(w.node(ends[0])) && !l.isSick(w.node(ends[1]))
	})
	w.healApplicants()
	for _, n := range w.members() {
		n.votes = false
		if l.isSick(n) {
			n.keptDown = n.down
		} else {
			n.heal()
		}
	}
}

// watch stands for the transport's heartbeats, and makes the phase's checks.
func (l *lastingPhase) watch() {
	l.w.resetBroken()
	for _, c := range l.probes {
		c.watch()
	}
	l.noteVerdicts()
	l.checkShedding()
	l.checkLeaders()
}

// fail ends the run with a message that also names the lasting faults.
func (l *lastingPhase) fail(format string, args ...any) {
	parts := []string{fmt.Sprintf(format, args...)}
	for _, n := range l.w.machines {
		if l.isSick(n) {
			parts = append(parts, fmt.Sprintf("node %d has %s", n.id, l.sick[n]))
		}
	}
	l.w.noteGroups()
	l.w.fail("%s", strings.Join(parts, "; "))
}

// noteVerdicts writes each change of a node's verdict to the trace.
func (l *lastingPhase) noteVerdicts() {
	for _, n := range l.w.members() {
		if n.runs() && n.members.Fitness() != n.verdict {
			n.verdict = n.members.Fitness()
			l.w.note("the verdict of node %d is %v (%#x)", n.id, n.verdict.Names(), uint32(n.verdict))
		}
	}
}

// checkShedding checks that no node of the majority sheds its clients, once it has had time to recover from its own faults.
func (l *lastingPhase) checkShedding() {
	now := l.w.clock.Mono()
	for _, n := range l.w.members() {
		if !l.isHealthy(n) || n.mayLeave || !n.runs() {
			continue
		}
		if l.healthySince[n] == 0 {
			l.healthySince[n] = now
		}
		if verdict := n.members.Fitness(); !verdict.Serves() && now-l.healthySince[n] > promisedWait {
			l.fail("the healthy node %d sheds its clients: %v", n.id, verdict)
		}
	}
}

// checkLeaders checks that no group's leadership keeps bouncing.
func (l *lastingPhase) checkLeaders() {
	w := l.w
	for g := range w.groupCount() {
		n, seen, revision := w.leader(g), l.leaders[g], w.roster.latest.Placement(g).Revision
		if n == nil {
			continue
		}
		_, term := n.host.Group(g).Leader()
		switch {
		case seen == nil || seen.revision != revision || w.clock.Mono() < l.lastOnset+promisedWait:
			l.leaders[g] = &leaderChanges{revision: revision, term: term}
		case term > seen.term:
			w.note("node %d leads group %d in term %d", n.id, g, term)
			seen.term, seen.leaders = term, append(seen.leaders, n.id)
			if len(seen.leaders) > maxLeaderChanges {
				l.fail("the leadership of group %d bounces: it went to the nodes %v", g, seen.leaders)
			}
		}
	}
}
