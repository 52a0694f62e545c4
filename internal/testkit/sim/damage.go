package sim

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/store"
)

// scrub runs one second's worth of a node's scrubbing and repair work.
func (w *world) scrub(n *node) {
	n.store.Scrub()
	damage := n.store.Damage()
	if len(damage) == 0 {
		return
	}
	if !n.damaged && !n.mayFail {
		w.fail("node %d reports damage on a sound disk: %+v", n.id, damage[0])
	}
	// Run the rewriter here, because a real server wakes it on damage and runs it until nothing
	// is due.
	for range 8 {
		_, _ = n.store.Rewrite(1 << 20)
	}
}

// unrepaired names a node whose flipped bits are not repaired yet. Once repaired, a node is no
// longer exempt from any check.
func (w *world) unrepaired() (what string) {
	w.alive(func(n *node) {
		if !n.damaged || len(w.nodes) == 1 {
			return
		}
		for range 2 { // the first pass may have begun before the last flip
			for passed := false; !passed; {
				_, passed = n.store.Scrub()
			}
		}
		damage := n.store.Damage()
		// Late in the run, ignore damaged files whose records are all readable. A WAL file that
		// holds overwritten Raft entries is freed only after the group has written the same
		// number of new entries.
		if w.clock.Mono() > w.healAt+w.o.Liveness/2 {
			damage = slices.DeleteFunc(damage, func(d store.Damage) bool { return len(d.Ranges) == 0 })
		}
		n.damaged = len(damage) > 0
		if n.damaged {
			what = fmt.Sprintf("node %d has not repaired %+v", n.id, damage[0])
		} else { // the clients were polled while the node was still exempt
			what = fmt.Sprintf("node %d has only just been repaired", n.id)
		}
	})
	return what
}

// writeBackSeals syncs the sealed WAL files of a directory, as the kernel eventually does. The
// server never syncs a file's seal frame, so disk.flip would otherwise skip these files as
// still being written.
func (d *directory) writeBackSeals() {
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(d.now)), func(name string) bool { return !strings.HasSuffix(name, ".wal") })
	for _, name := range names[:max(len(names)-1, 0)] {
		d.now[name].sync()
	}
}

// smallFiles adjusts a scenario of the given length so that it fills many files.
func smallFiles(lasts time.Duration) func(*Options) {
	return func(o *Options) {
		o.Safety, o.Queues, o.Keyed, o.Pace = lasts, 0, 1, 100*time.Millisecond
		o.WALFile, o.Tail, o.Cache, o.Checkpoint = 64<<10, 8<<10, 0, 32<<10
	}
}

// writeTo adds a producer and a reader for each partition of a topic.
func (w *world) writeTo(name string) {
	t := planOf(w.topicPlans(), name)
	creator := &topicCreator{w: w, todo: []*topicPlan{t}}
	w.actors = append(w.actors, creator)
	for part := range t.partitions {
		w.actors = append(w.actors,
			&producer{w: w, name: fmt.Sprint("producer-", part), topic: t, part: part, id: -1, window: 2},
			&reader{w: w, name: fmt.Sprint("reader-", part), topic: t, part: part})
	}
	creator.begin()
}

// rot flips a bit on one node twice a second.
func (w *world) rot() {
	w.writeTo("log")
	w.every(500*time.Millisecond, func() {
		if !w.healed {
			w.nodes[0].flipBit()
		}
	})
}

// rotUncompacted flips bits on a node that has not compacted a topic, long after the other
// nodes have removed that topic's tombstones.
func (w *world) rotUncompacted() {
	w.writeTo("latest")
	n := w.nodes[0]
	n.lazy = true
	w.after(w.o.Safety-time.Second, func() {
		n.damaged, n.mayFail = true, true
		for file := 2; file < 100; file += 2 { // odd-numbered files stay intact
			for range 5 {
				n.disk.flip(w.disks, fmt.Sprintf("/wal/%016d.wal", file))
			}
		}
	})
}
