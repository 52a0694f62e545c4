package brokertest

import (
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
)

// Declaring a queue takes two commits: one in the metadata group and one in the queue's shard.
// The metadata group logs the shard's confirmation with the next declaration, or on its own a
// little later.
func TestDeclaringIsTwoCommits(t *testing.T) {
	n := Start(t, Options{})
	log := n.Store.Stats().Appends.Load
	before := log()
	for _, name := range []string{"a", "b", "c"} {
		n.MustDeclare(name)
	}
	if got := log() - before; got != 6 {
		t.Errorf("%d commits for three queues", got)
	}
	n.Advance(time.Minute)
	if got := log() - before; got != 7 {
		t.Errorf("%d commits with what the shards have applied", got)
	}
}

// TestAnsweredQueuesOutliveACrash cuts the power just after a declaration and a deletion were
// answered, before the log records that the shards have applied them.
func TestAnsweredQueuesOutliveACrash(t *testing.T) {
	n := Start(t, Options{})
	old, deleted := n.MustDeclare("old"), errNoAnswer
	n.DeleteQueue(nil, old, false, false, func(_ int64, err error) { deleted = err })
	n.MustDeclare("new")
	if deleted != nil {
		t.Fatal(deleted)
	}
	n = n.Crash(false)
	for ready := false; !ready; {
		select {
		case <-n.Ready():
			ready = true
		default:
			if !n.Step() {
				t.Fatal("the node does not become ready")
			}
		}
	}
	q := n.Queue("", "new")
	if q == nil || n.Queue("", "old") != nil {
		t.Fatalf("the new queue is %v and the old one %v when the node is ready", q, n.Queue("", "old"))
	}
	mustPublish(t, n, q, "m")
	if _, created, err := n.Declare(broker.QueueSpec{Name: "new", Durable: true}); created || err != nil {
		t.Errorf("declared again: created %v, error %v", created, err)
	}
}
