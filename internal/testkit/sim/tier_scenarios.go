package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
)

// tierBugs names the scenario that is written to catch each planted bug of object storage.
var tierBugs = map[fault.Bug]string{
	fault.EvictBeforeAdd: "failing-bucket", fault.ColdIsOutOfRange: "failing-bucket", fault.ColdIsCompacted: "failing-bucket",
	fault.GapAfterSnapshot: "tiered-snapshot", fault.AddAfterAbort: "aborted-upload", fault.TombstoneOverTier: "tiered-tombstones",
	fault.DeleteUnderBackup: "oldest-cut", fault.CutUnchecked: "delayed-cuts", fault.BaseValidTooEarly: "slow-base",
	fault.CopyDeletes: "restored-copy", fault.TwoOwners: "folder-copy",
}

// tiered returns a function that adjusts a scenario for object storage, and then applies more.
func tiered(lasts time.Duration, more ...func(*Options)) func(*Options) {
	return func(o *Options) {
		*o = o.WithTiers()
		o.Safety, o.Queues, o.Keyed, o.Pace, o.NetDelay, o.SyncTime = lasts, 0, 1, 400*time.Millisecond, time.Millisecond, time.Millisecond
		o.ObjectBytes, o.LocalBytes, o.Crowded, o.BucketDelay = 8<<10, 4<<10, false, 5*time.Millisecond
		for _, adjust := range more {
			adjust(o)
		}
	}
}

func oneNode(o *Options) { o.Nodes = 1 }

// writeToAll creates topics, with a producer and a reader for each partition.
func (w *world) writeToAll(plans ...*topicPlan) (producers []*producer) {
	creator := &topicCreator{w: w, todo: plans}
	w.actors = append(w.actors, creator)
	for _, t := range plans {
		for part := range t.partitions {
			s := &producer{w: w, name: fmt.Sprintf("producer-%s-%d", t.name, part), topic: t, part: part, id: -1, window: 2}
			producers = append(producers, s)
			w.actors = append(w.actors, s, &reader{w: w, name: fmt.Sprintf("reader-%s-%d", t.name, part), topic: t, part: part})
		}
	}
	creator.begin()
	return producers
}

// expect fails a scenario that has not reached its situation when its faults end.
func (w *world) expect(what string, holds func() bool) {
	w.after(w.o.Safety-time.Second, func() {
		if !holds() {
			w.fail("the scenario proves nothing: it is not true that %s", what)
		}
	})
}

// failBucket makes uploads fail, and later all calls. Writes must go on, and every offset must stay
// readable.
func (w *world) failBucket() {
	w.writeTo("log")
	w.after(15*time.Second, func() {
		w.tiering.impair(bucketFault{puts: "/data/", delay: 2 * time.Second, failures: 1}, 10*time.Second)
	})
	w.after(35*time.Second, func() {
		w.tiering.impair(bucketFault{delay: 3 * time.Second, failures: 1}, 20*time.Second)
		before := w.cover.Acked
		w.after(15*time.Second, func() {
			if acked := w.cover.Acked - before; acked < 40 {
				w.fail("only %d records were acknowledged while the bucket was down", acked)
			}
		})
	})
	w.expect("records are evicted", func() bool { return partitionAt(w.nodes[0].broker, "log", 0).Replica().LocalStart() > 0 })
}

// withoutEviction makes nodes keep their tiered records and little of their logs. Eviction would
// hide a gap in a node's records.
func withoutEviction(o *Options) {
	o.LocalBytes, o.KeepLog, o.Checkpoint, o.Pace = 0, 1, 32<<10, 200*time.Millisecond
}

// returnAfterUploads restarts a node after the records that it lacks were tiered. Its snapshot then
// leaves them out.
func (w *world) returnAfterUploads() {
	w.writeTo("log")
	n := w.nodes[2]
	w.after(15*time.Second, n.stop)
	w.after(45*time.Second, n.restart)
	w.expect("the node has installed a snapshot", func() bool { return n.host.Installed() > 0 })
}

// returnDuringUpload moves the leadership back and forth while uploads are slow. A node thus
// finishes an upload as the leader, after the leader in between has aborted it.
func (w *world) returnDuringUpload() {
	w.writeTo("log")
	w.after(12*time.Second, func() { w.tiering.impair(bucketFault{puts: "/data/", delay: 6 * time.Second}, 28*time.Second) })
	for i := range 10 {
		w.after(time.Duration(12+3*i)*time.Second, func() { w.transfer(w.nodes[i%2].id) })
	}
	w.expect("aborted uploads are deleted", func() bool { return w.cover.ObjectsDeleted > 0 })
}

// compactTiered tries to switch a tiered topic to compaction, and then deletes its keys. The
// switch must fail, because the objects would keep those keys.
func (w *world) compactTiered() {
	t := planOf(w.topicPlans(), "latest")
	policy := slices.IndexFunc(t.config, func(c metadata.Config) bool { return c.Name == "cleanup.policy" })
	t.config[policy] = metadata.Config{Name: "local.retention.bytes", Value: "1"}
	s := w.writeToAll(t)[0]
	w.after(25*time.Second, func() {
		s.deletes = true
		w.operate("switching to compaction", func(b *broker.Broker, done func(error)) {
			change := metadata.AlterTopic{
				Name:    t.name,
				Changes: []metadata.ConfigChange{{Op: metadata.ConfigSet, Name: "cleanup.policy", Value: "compact"}},
			}
			b.Metadata.AlterTopics(nil, []metadata.AlterTopic{change}, false, func(r []metadata.TopicResult) {
				if is(r[0].Err, broker.ErrInvalidConfig) {
					r[0].Err = nil // auditEviction notices an accepted switch
				}
				done(r[0].Err)
			})
		})
	})
	w.expect("records are evicted", func() bool { return partitionAt(w.nodes[0].broker, t.name, 0).Replica().LocalStart() > 0 })
}

func withQueries(o *Options) { o.Jobs, o.Shards, o.ObjectBytes = true, 2, 4<<10 }

// queryTiered starts a join on records that only the bucket has, during an outage of the bucket, and
// runs an aggregation beside it.
func (w *world) queryTiered() {
	join := skewedJoin()
	join.backfill = 3000
	w.startQueries(join, groupedCount())
	w.after(22*time.Second, func() { w.tiering.impair(bucketFault{failures: 1}, 10*time.Second) })
	w.expect("queries have read from the bucket", func() bool {
		return slices.ContainsFunc(w.nodes, func(n *node) bool { return n.broker.Cold().Status().Loads > 0 })
	})
}

// restoreOldest restores the oldest cut of a topic whose objects retention keeps releasing.
func (w *world) restoreOldest() {
	w.writeTo("aged")
	for _, at := range []time.Duration{55 * time.Second, 65 * time.Second} {
		w.after(at, func() {
			if kept := w.tiering.keptCuts(); len(kept) > 0 {
				w.tiering.planDrill(kept[0])
			}
		})
	}
	w.expect("released objects are deleted", func() bool { return w.cover.ObjectsDeleted > 0 })
}

func withTransactions(o *Options) {
	o.Shards, o.TxnProducers, o.Members, o.Producers, o.Pace = 3, 2, 2, 3, 200*time.Millisecond
	o.Admins, o.Fuzzers, o.MixedMembers, o.Streams = 0, 0, 0, false
}

// delayCuts delays the backup's messages until the pauses of the groups no longer overlap, and
// restores every cut that is accepted.
func (w *world) delayCuts() {
	w.makeActors()
	w.after(15*time.Second, func() { w.tiering.messageDelay, w.tiering.drillsAll = 1200*time.Millisecond, true })
	w.every(2*time.Second, func() { // a cut needs no messages if one node leads all groups
		for g := range w.groupCount() {
			if n, to := w.leader(g), w.nodes[int(g)%len(w.nodes)]; n != nil && n != to && !w.healed {
				n.host.Group(g).HandOver(to.id, func(error) {})
				n.touch()
			}
		}
	})
}

// withoutCheckpoints leaves only the checkpoints that new bases ask for.
func withoutCheckpoints(o *Options) { o.Checkpoint = 1 << 40 }

// copyBaseSlowly asks for new bases and makes their upload slow, so that retention deletes records
// after the cut and before the base has read them.
func (w *world) copyBaseSlowly() {
	local := metadata.Config{Name: "remote.storage.enable", Value: "false"}
	aged := planOf(w.topicPlans(), "aged")
	aged.config = append(aged.config, local)
	w.writeToAll(&topicPlan{name: "ballast", partitions: 4, config: append(keptForever(), local)}, aged)
	t := w.tiering
	for _, at := range []time.Duration{30 * time.Second, 50 * time.Second, 70 * time.Second} {
		w.after(at, func() {
			t.impair(bucketFault{puts: "/base/", delay: 1500 * time.Millisecond}, 15*time.Second)
			t.requestCut(true, func(record.Index) { t.drillsAll = true })
		})
		w.after(at+15*time.Second, func() { t.drillsAll = false })
	}
}

// addGuest adds a second cluster that shares the clock and the bucket, and runs beside this one.
func (w *world) addGuest() *world {
	g := w.newGuest(w.clock, w.tiering.bucket)
	g.o.BackupRetention = time.Second // it would delete sooner than the original
	w.guests = append(w.guests, g)
	return g
}

// deleteLog deletes the topic "log", which releases all its objects.
func (w *world) deleteLog() {
	w.operate("deleting a topic", func(b *broker.Broker, done func(error)) {
		b.Metadata.DeleteTopics(nil, []metadata.TopicRef{{Name: "log"}}, func(r []metadata.TopicResult) { done(r[0].Err) })
	})
}

// runRestoredCopy restores a copy beside the live cluster, resumes it, and deletes a topic in it.
func (w *world) runRestoredCopy() {
	w.writeTo("log")
	w.after(25*time.Second, func() {
		g := w.addGuest()
		g.restore(w.nodes[0].backup.Status().Timeline, false)
		w.after(3*time.Second, g.resumeRestored)
		w.after(5*time.Second, g.deleteLog)
	})
	w.expect("the copy has released the original's objects and forgotten them", func() bool {
		s := w.guests[0].nodes[0].broker.Tiers.Status()
		return s.Objects == 0 && s.Released == 0
	})
}

// runFolderCopy returns a script that starts a second cluster on a copy of the data folder, after
// the given time, and deletes a topic in it. The time decides which cluster notices the other.
func runFolderCopy(after time.Duration) func(*world) {
	return func(w *world) {
		w.writeTo("log")
		n := w.nodes[0]
		w.after(20*time.Second, func() {
			folder := n.disk.killed()
			w.after(after, func() {
				g := w.addGuest()
				w.tiering.rivaled = true
				g.startOnly(&node{w: g, id: n.id, disk: folder})
				w.after(3*time.Second, g.deleteLog)
			})
		})
		w.expect("both clusters have stopped deleting", func() bool {
			return len(n.backup.Status().Stopped) > 0 && len(w.guests[0].nodes[0].backup.Status().Stopped) > 0
		})
	}
}
