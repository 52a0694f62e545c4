package sim

import (
	"errors"
	"fmt"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
)

// The scenarios in this file restore old copies of disks, so that the majority forgets
// committed entries. The node that still has those entries must stop, and all other nodes must
// keep running. Clients start only after the restore, because writes acknowledged before it
// would be lost.

// restoring adjusts the options for the scenarios in this file.
func restoring(o *Options) { o.Queues, o.KeepLog, o.Safety = 0, 256<<10, 50*time.Second }

// restoreMajority returns a script that restores nodes 1 and 2 from disk copies that are older
// than node 3's state. After the copies are taken, leadership changes the given number of
// times.
func restoreMajority(transfers int) func(*world) {
	return func(w *world) {
		orphan, copies := w.nodes[2], map[*node]*disk{}
		w.after(4*time.Second, func() {
			for _, n := range w.nodes[:2] {
				copies[n] = n.disk.killed()
			}
			for i := range transfers {
				w.after(time.Duration(i)*500*time.Millisecond, func() { w.transfer(w.nodes[i%3].id) })
			}
		})
		w.after(7*time.Second, w.writeToBeLost)
		w.after(9*time.Second, func() {
			orphan.stop()
			for _, n := range w.nodes[:2] {
				n.crash(copies[n])
			}
			w.forgetAcknowledgements()
			w.nodes[0].restart()
			w.nodes[1].restart()
			w.after(4*time.Second, w.startClientsAfterRestore)
		})
		w.after(25*time.Second, func() { w.expectDiverged(orphan, orphan.restart) })
	}
}

// restoreBehindFrozen restores node 3 while node 2 is down and node 1 is frozen.
func (w *world) restoreBehindFrozen() {
	frozen, down, restored := w.nodes[0], w.nodes[1], w.nodes[2]
	var old *disk
	w.after(3*time.Second, func() { w.transfer(frozen.id) })
	w.after(5*time.Second, func() {
		down.stop()
		old = restored.disk.killed()
		w.writeToBeLost()
	})
	w.after(9*time.Second, func() {
		frozen.pause()
		restored.crash(old)
		w.forgetAcknowledgements()
		restored.restart()
		down.restart()
		w.after(4*time.Second, w.startClientsAfterRestore)
	})
	w.after(25*time.Second, func() { w.expectDiverged(frozen, frozen.resume) })
}

// writeToBeLost commits entries that no client of the run knows of.
func (w *world) writeToBeLost() {
	for i := range 10 {
		w.after(time.Duration(i)*100*time.Millisecond, func() {
			if n := w.leader(record.MetadataShard); n != nil {
				topic := metadata.NewTopic{Name: fmt.Sprint("lost-", i), Partitions: 1, Replication: -1}
				n.broker.Metadata.CreateTopics(nil, []metadata.NewTopic{topic}, false, func([]metadata.TopicResult) {})
				n.touch()
			}
		})
	}
}

// forgetAcknowledgements resets the checks of votes and acknowledgements, which a restore breaks.
func (w *world) forgetAcknowledgements() {
	w.note("disks are restored from snapshots")
	w.elections.init(w)
	w.roster.at = 0
	clear(w.roster.groups)
	clear(w.promises)
	w.restores++
}

// startClientsAfterRestore creates a topic, and produces to each of its partitions.
func (w *world) startClientsAfterRestore() {
	log := w.topicPlans()[0]
	creator := &topicCreator{w: w, todo: []*topicPlan{log}}
	w.actors = append(w.actors, creator)
	for part := range log.partitions {
		w.actors = append(w.actors, &producer{w: w, name: fmt.Sprint("producer-", part), topic: log, part: part, id: -1, window: 1})
	}
	creator.begin()
}

// expectDiverged restarts or resumes a node that has entries which the majority has lost, and
// fails the run unless that node stops.
func (w *world) expectDiverged(n *node, run func()) {
	n.diverged = true
	run()
	w.after(3*time.Second, func() { // must stop soon, or its leader resends entries endlessly
		if n.lost == "" {
			w.fail("node %d still runs with entries that the majority does not have", n.id)
		}
	})
}

// stoppedAsDiverged reports whether the node has stopped with ErrDiverged, and the scenario
// expected that.
func (n *node) stoppedAsDiverged() bool {
	return n.diverged && errors.Is(n.failed, replica.ErrDiverged)
}
