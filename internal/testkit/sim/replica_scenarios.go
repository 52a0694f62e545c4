package sim

import (
	"errors"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/store"
)

// replicaBugs names the scenario that is written to catch each planted bug of replicas that come and go.
var replicaBugs = map[fault.Bug]string{
	fault.PromiseAfterDrop: "returning-replica", fault.TombstoneOnReturn: "returning-replica", fault.LearnerIsLocal: "returning-replica",
	fault.ServeAfterDrop: "dropped-replica", fault.CreateShardTwice: "dropped-replica",
}

// restartWhileAway moves a replica away, and cuts its node's power. The others must accept the node,
// although it lacks what it has acknowledged. The shard then returns, and that node leads it.
func (w *world) restartWhileAway() {
	led := false
	w.after(3*time.Second, func() {
		from, to := w.moveEnds()
		to.deafTo = []record.ShardID{1} // for a while its replica stays empty
		w.after(3*time.Second, func() { to.deafTo = nil })
		w.moveReplica(from, to, func() {
			w.after(time.Second, func() {
				w.disturb(5 * time.Second)
				from.powerOff()
				from.restart()
			})
			w.after(5*time.Second, func() {
				w.moveReplica(to, from, func() {
					w.transfer(from.id)
					w.when(func() bool { return w.leader(1) == from }, func() { led = true })
				})
			})
		})
	})
	w.expect("the returned replica has led", func() bool { return led })
}

// useDroppedReplica lets two callers outlast a replica: a reader of its checkpoint and records, as the
// backup is, and a request to create the shard, as from an old placement. Both must be refused.
func (w *world) useDroppedReplica() {
	refused := 0
	w.after(3*time.Second, func() {
		from, to := w.moveEnds()
		voters := w.roster.latest.Placement(1).Voters
		w.openBase(from, func(base *replica.BaseReader) {
			w.moveReplica(from, to, func() {
				w.when(func() bool { return from.store.Dropped(1) }, func() {
					if err := readToEnd(base); !errors.Is(err, replica.ErrNotLeader) {
						w.fail("node %d reads a copy of shard 1 from a dropped replica: %v", from.id, err)
					}
					refused++
					from.broker.AddReplica(1, 0, voters, func(err error) {
						refused++
						if !errors.Is(err, replica.ErrRefused) {
							w.fail("node %d creates shard 1 a second time: %v", from.id, err)
						}
					})
					from.touch()
				})
			})
		})
	})
	w.expect("both callers were refused", func() bool { return refused == 2 })
}

// openBase opens a checkpoint of shard 1 with all that a node has applied by now.
func (w *world) openBase(n *node, then func(*replica.BaseReader)) {
	g := n.host.Group(1)
	least := g.Applied()
	var try func()
	try = func() {
		g.OpenBase(least, func(base *replica.BaseReader, err error) {
			if err != nil {
				w.after(100*time.Millisecond, try)
				return
			}
			w.after(0, func() { then(base) })
		})
		n.touch()
	}
	try()
}

func readToEnd(base *replica.BaseReader) error {
	defer base.Close()
	for {
		if more, err := base.Read(discardedBase{}); err != nil || !more {
			return err
		}
	}
}

// discardedBase is a replica.BaseSink that keeps nothing.
type discardedBase struct{}

func (discardedBase) Page(_, _ []byte)                             {}
func (discardedBase) LocalStart(record.PartitionID, record.Offset) {}
func (discardedBase) Run(*store.Run, []byte)                       {}
