package brokertest

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// raceSteps is more than the steps of a conditional deletion.
const raceSteps = 12

// beginDeletion starts to delete a queue, and returns where the answer will be.
func beginDeletion(n *Node, name string, ifUnused, ifEmpty bool) *error {
	err := new(errNoAnswer)
	n.DeleteQueue(byPerson, n.Queue("", name), ifUnused, ifEmpty, func(_ int64, e error) { *err = e })
	return err
}

// stepUntilSealed stops between the seal and the deletion.
func stepUntilSealed(t *testing.T, n *Node, name string) {
	t.Helper()
	for p := n.Queue("", name).Partition(); !p.Replica().State().Sealed(); {
		if !n.Step() {
			t.Fatalf("%s is not sealed", name)
		}
	}
	if n.Queue("", name) == nil {
		t.Fatalf("%s is already deleted", name)
	}
}

// raceDeletion starts a rival at each step of a conditional deletion, on a single node and at a gateway. Exactly one
// of the two must succeed, and each must do so at some step.
func raceDeletion(t *testing.T, ifUnused bool, refusal error, rival func(n *Node, q *queues.Queue, done func(error))) {
	t.Helper()
	for _, n := range []*Node{startWithTrash(t, Options{}), startWithTrash(t, Options{}).AddGateway()} {
		deletions := 0
		for steps := range raceSteps {
			name, rivals := fmt.Sprint("q", steps), errNoAnswer
			q := n.MustDeclare(name)
			deleted := beginDeletion(n, name, ifUnused, !ifUnused)
			for range steps {
				n.Step()
			}
			rival(n, q, func(err error) { rivals = err })
			n.Advance(time.Second)
			switch exists := n.Queue("", name) != nil; {
			case *deleted == nil && !exists && errors.Is(rivals, broker.ErrUnknownQueue):
				deletions++
			case !errors.Is(*deleted, refusal) || !exists || rivals != nil:
				t.Errorf("after %d steps: the deletion answers %v, and its rival %v; the queue exists: %t", steps, *deleted, rivals, exists)
			}
		}
		if deletions == 0 || deletions == raceSteps {
			t.Errorf("the deletion has won %d of %d races", deletions, raceSteps)
		}
	}
}

func TestIfEmptyRacesWithAPublish(t *testing.T) {
	raceDeletion(t, false, broker.ErrNotEmpty, func(n *Node, q *queues.Queue, done func(error)) {
		n.Queues.Publish(&queues.Publish{Batch: Batch("m"), Targets: []*queues.Queue{q}, Done: func(p *queues.Publish) { done(p.Err) }})
	})
}

func TestIfUnusedRacesWithAConsumer(t *testing.T) {
	raceDeletion(t, true, broker.ErrInUse, func(n *Node, q *queues.Queue, done func(error)) {
		q.Consume(&queues.ConsumerSpec{Session: n.Queues.OpenSession()}, func(_ *queues.Consumer, err error) { done(err) })
	})
}

// A consumer that replaces the last one of an auto-delete queue either keeps the queue or is refused.
func TestAutoDeleteRacesWithAConsumer(t *testing.T) {
	n := Start(t, Options{})
	for steps := range raceSteps {
		q, _, err := n.Declare(broker.QueueSpec{Name: fmt.Sprint("q", steps), Durable: true, AutoDelete: true})
		wantErr(t, "declaring", err, nil)
		work(t, n, q, nil).session.Close(nil)
		for range steps {
			n.Step()
		}
		if w := work(t, n, q, nil); q.Deleted() != errors.Is(w.err, broker.ErrUnknownQueue) {
			t.Errorf("after %d steps: consuming answers %v; the queue is deleted: %t", steps, w.err, q.Deleted())
		}
	}
}

// A declaration either keeps a queue that is about to expire, or gets a new one.
func TestExpiryRacesWithADeclaration(t *testing.T) {
	n := Start(t, Options{})
	for steps := range raceSteps {
		spec := broker.QueueSpec{Name: fmt.Sprint("q", steps), Durable: true, Settings: queues.DefaultQueueSettings()}
		spec.Settings.Expires = 1000
		_, _, err := n.Declare(spec)
		wantErr(t, "declaring", err, nil)
		n.Clock.Advance(time.Second)
		for range steps {
			n.Step()
		}
		if q, _, err := n.Declare(spec); err != nil || q.Deleted() {
			t.Errorf("after %d steps: the declaration has no queue: %v", steps, err)
		}
	}
}

// The last consumer's rejected messages reach the dead-letter queue, also one that waits for an earlier transfer.
func TestAutoDeleteMovesDeadLettersFirst(t *testing.T) {
	n := Start(t, Options{})
	for steps := range raceSteps {
		dead := n.MustDeclare(fmt.Sprint("dead", steps))
		spec := broker.QueueSpec{Name: "q", Durable: true, AutoDelete: true, Settings: queues.DefaultQueueSettings()}
		spec.Settings.DeadLetter, spec.Settings.DeadLetterKey = true, dead.Name()
		q, _, err := n.Declare(spec)
		wantErr(t, "declaring", err, nil)
		mustPublish(t, n, q, "a", "b")
		w := work(t, n, q, nil)
		n.Queues.Settle(w.session, queues.Reject, w.leases[:1], func(error) {})
		for range steps {
			n.Step()
		}
		n.Queues.Settle(w.session, queues.Reject, w.leases[1:], nil)
		w.close()
		n.Advance(time.Second)
		if !q.Deleted() || dead.Stats().Ready != 2 {
			t.Errorf("after %d steps: %d dead letters; the queue is deleted: %t", steps, dead.Stats().Ready, q.Deleted())
		}
	}
}

func TestDeclaringASealedQueueCreatesANewOne(t *testing.T) {
	for _, arguments := range []route.Table{nil, route.AppendText(nil, "x-queue-type", "stream")} {
		n := Start(t, Options{})
		old := n.MustDeclare("q")
		deleted := beginDeletion(n, "q", false, true)
		stepUntilSealed(t, n, "q")
		q, created, err := n.Declare(broker.QueueSpec{Name: "q", Durable: true, Arguments: arguments})
		if err != nil || *deleted != nil || !created || q == old {
			t.Fatalf("the deletion answers %v, and the declaration %v; created: %t", *deleted, err, created)
		}
		mustPublish(t, n, q, "m")
	}
}

func TestACrashAfterTheSealEndsInTheDeletion(t *testing.T) {
	n := startWithTrash(t, Options{})
	mustPublish(t, n, n.MustDeclare("q"), "m")
	beginDeletion(n, "q", true, false)
	stepUntilSealed(t, n, "q")
	n = n.Crash(false)
	n.Advance(time.Second)
	want(t, "the trash", n.trashNames(), "q")

	n.restore(n.Metadata.Trash()[0], metadata.RestoreSpec{})
	n = n.Restart()
	n.Advance(time.Second)
	mustPublish(t, n, n.Queue("", "q"), "new")
	want(t, "deliveries after the restore", work(t, n, n.Queue("", "q"), nil).take(), "m new")
}

func TestDeleteTopicIfEnd(t *testing.T) {
	for _, n := range []*Node{startWithTrash(t, Options{}), startWithTrash(t, Options{}).AddGateway()} {
		view := n.Create("t", 1)
		wantErr(t, "an append", appendAnywhere(t, n, view.Partitions[0], Batch("a", "b")).Err, nil)
		try := func(end record.Offset) (deleted bool) {
			wantErr(t, "deleting", n.Await(func(done func(error)) {
				n.DeleteTopicIfEnd(shard.NoClient, view, end, func(is bool, err error) { deleted = is; done(err) })
			}), nil)
			return deleted
		}
		if try(1) || try(-1) || n.Metadata.Topic("t") == nil {
			t.Fatal("a topic with another end is deleted")
		}
		if first, repeated := try(2), try(2); !first || !repeated || n.trashNames() != "t" {
			t.Fatalf("the topic is not deleted; the trash has %q", n.trashNames())
		}
		n.restore(n.Metadata.Trash()[0], metadata.RestoreSpec{})
		if !try(2) || n.Metadata.Topic("t") == nil {
			t.Error("a repeat deletes the restored topic, or denies its deletion")
		}
	}
}
