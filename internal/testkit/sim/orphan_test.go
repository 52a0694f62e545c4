package sim

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/record"
)

// TestCrashAfterASnapshotLeavesNoPartition: a node learns from a snapshot that a topic was deleted,
// and crashes before a checkpoint has recorded that the partition is dropped.
func TestCrashAfterASnapshotLeavesNoPartition(t *testing.T) {
	w := scriptedWorld(1)
	w.o.Nodes, w.o.Shards, w.o.Checkpoint, w.o.KeepLog = 3, 1, 16<<10, 4
	w.variant.cast = func() {}
	defer w.seedJitter()()
	if err := w.begin(); err != nil {
		t.Fatal(err)
	}
	defer w.close()
	await := func(what string, holds func() bool) {
		t.Helper()
		for end := w.clock.Mono() + time.Minute; !holds(); w.until(w.clock.Mono() + 100*time.Microsecond) {
			if w.failure != nil || w.clock.Mono() > end {
				t.Fatalf("waiting until %s: %v", what, w.failure)
			}
		}
	}
	s := &scripted{w: w, rng: rand.New(rand.NewPCG(1, 5)), seq: map[string]int32{}}
	do := func(operation func()) {
		t.Helper()
		s.left = 1
		operation()
		await("an operation succeeds", func() bool { return s.left == 0 })
		w.until(w.clock.Mono() + 200*time.Millisecond)
	}
	fill := func(topic string) {
		for range 60 {
			do(func() { s.append(topic, 0, 1) })
		}
	}
	do(s.next) // creates t0
	do(s.next) // creates t1
	fill("t0")
	n := w.nodes[2]
	deleted, kept := partitionAt(n.broker, "t0", 0).ID(), partitionAt(n.broker, "t1", 0).ID()
	stores := func(p record.PartitionID) bool {
		_, _, err := n.store.Bounds(p)
		return err == nil
	}
	n.powerOff()
	do(func() {
		s.try(record.MetadataShard, func(b *broker.Broker, done func(error)) {
			b.Metadata.DeleteTopics(nil, []metadata.TopicRef{{Name: "t0"}}, func(r []metadata.TopicResult) { done(r[0].Err) })
		}, func() {})
	})
	fill("t1")
	n.restart()
	await("the snapshot is installed", func() bool { return !stores(deleted) })
	n.powerOff()
	n.restart()
	if !stores(deleted) {
		t.Fatal("the crash came too late: the drop was durable")
	}
	await("the partition is dropped again", func() bool { return !stores(deleted) })
	if !stores(kept) {
		t.Error("the other topic's partition was dropped too")
	}
}
