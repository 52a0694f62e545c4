//go:build linux

package lifecycle

import (
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

const year = 365 * 24 * time.Hour

// wrongClock gives one node a wrong time, and corrects it. Nothing may expire early, and timers must
// work afterwards. A single node cannot know that its clock is wrong, so it only jumps far enough to
// hold back expiry.
func wrongClock(w *world) {
	n, topic, queue := w.victim(), w.temporaryName(), w.temporaryName()
	n.run("topic create %s -c retention.ms=%d", topic, (30 * time.Minute).Milliseconds())
	n.run("queue create %s --type sqs", queue)
	n.writeOne(topic)
	n.writeOne(queue)
	n.run("group seek %s --topic %[1]s --to end", topic)

	ahead := year
	if !w.single() {
		ahead = []time.Duration{year, 50 * time.Minute, -62 * time.Minute}[w.random.IntN(3)]
	}
	n.setClockError(ahead)
	if w.single() {
		if time.Now().After(w.holdEnds) { // a long stop has the same warning
			n.awaitReport("clock")
		}
		w.awaitWrites(8, "payments", "stock") // it rightly refuses the signatures of AWS clients as too old
	} else {
		n.awaitReport("clock")
		w.awaitWrites(8, allSources()...)
	}
	n.setClockError(0)
	w.await(func() error { return n.healthy("clock") })

	n.awaitTimers()
	w.await(func() error { return errors.Join(n.untouched(topic), n.untouched(queue), n.hasOffset(topic)) })
	n.run("group delete %s", topic)
	n.run("topic delete %s", topic)
	n.run("queue delete %s", queue)
}

// longStop stops both sites, and starts them two hours later.
func longStop(w *world) {
	n, queue := w.victim(), w.temporaryName()
	n.run("queue create %s -a x-message-ttl=%d", queue, time.Hour.Milliseconds())
	n.writeOne(queue)
	sites := w.bothSites()
	for _, n := range sites {
		n.stop()
	}
	w.skipped.Add(int64(2 * time.Hour))
	var starting sync.WaitGroup // no node is ready without a majority
	failures := make([]error, len(sites))
	for i, n := range sites {
		n.setClockError(0)
		starting.Go(func() { failures[i] = n.TryRestart() })
	}
	starting.Wait()
	w.check(errors.Join(failures...))
	w.holdEnds = time.Now().Add(holdTime)

	w.await(func() error {
		return n.withChannel(w.Context(), func(channel *amqp.Channel) error {
			_, delivered, err := channel.Get(queue, true)
			if delivered {
				w.Fatalf("%s delivers a message that expired an hour ago", n)
			}
			return err
		})
	})
	n.run("queue delete %s", queue)
	n.awaitTimers()
}

// writeOne appends a record to a topic or queue, at least once.
func (n *node) writeOne(name string) {
	n.w.Helper()
	n.w.await(func() error {
		return n.request(http.MethodPost, "/v1/topics/"+name+"/records", []map[string]string{{"value": "one"}}, nil)
	})
}

// awaitTimers waits until a new message with a short TTL has expired.
func (n *node) awaitTimers() {
	n.w.Helper()
	queue := n.w.temporaryName()
	n.run("queue create %s -a x-message-ttl=300", queue)
	n.writeOne(queue)
	n.w.await(func() error {
		if p, err := n.partitions(queue); err != nil || p[0].Start == 0 {
			return errors.Join(errors.New("a message with a TTL of 300 ms does not expire"), err)
		}
		return nil
	})
	n.run("queue delete %s", queue)
}

// untouched returns an error unless a topic or queue still has its first record.
func (n *node) untouched(name string) error {
	p, err := n.partitions(name)
	if err == nil && (p[0].Start > 0 || p[0].End == 0) {
		return fmt.Errorf("a record of %s has expired early: its offsets are %+v", name, p[0])
	}
	return err
}

func (n *node) hasOffset(group string) error {
	var described struct{ Partitions []struct{ Committed int64 } }
	err := n.get("/v1/groups/"+group, &described)
	if err == nil && (len(described.Partitions) == 0 || described.Partitions[0].Committed < 1) {
		return fmt.Errorf("the group %s has lost its offset", group)
	}
	return err
}
