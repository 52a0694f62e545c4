package amqp

import (
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/polylog-mq/polylog/test/harness"
)

// TestShovelLosesNothing: whichever end of a shovel is killed, every message arrives.
func TestShovelLosesNothing(t *testing.T) {
	const messages = 30_000
	from, to := harness.Start(t), harness.Start(t)
	ch := channel(t, dial(t, from))
	declare(t, ch, "work", nil)
	publish(t, ch, "work", bodies(messages)...)
	declare(t, channel(t, dial(t, to)), "work", nil)
	// The small prefetch makes the transfer take seconds, which leaves time for the kills.
	set := []string{
		"shovel", "set", "drain", "src-uri=" + from.AMQP(), "src-queue=work",
		"src-prefetch-count=20", "reconnect-delay=0.1", "dest-uri=amqp://", "dest-queue=work",
	}
	if _, errs, code := to.CLI("", set...); code != 0 {
		t.Fatal(errs)
	}
	for i, victim := range []*harness.Server{from, to, from, to} {
		await(t, to, func(waiting int) bool { return waiting > messages*(i+1)/6 })
		victim.Kill()
		victim.Restart()
	}
	await(t, from, func(waiting int) bool { return waiting == 0 })
	seen := map[string]bool{}
	deliveries, err := channel(t, dial(t, to)).Consume("work", "", true, false, false, false, nil)
	if err != nil {
		t.Fatal(err)
	}
	for n := 0; len(seen) < messages; n++ {
		select {
		case d := <-deliveries:
			seen[string(d.Body)] = true
		case <-time.After(limit):
			t.Fatalf("%d deliveries of %d messages, of %d", n, len(seen), messages)
		}
	}
}

// await waits until the given function accepts the number of ready messages in the queue
// "work".
func await(t *testing.T, s *harness.Server, holds func(waiting int) bool) {
	t.Helper()
	ch := channel(t, dial(t, s))
	for began := time.Now(); ; <-time.After(5 * time.Millisecond) {
		q, err := ch.QueueDeclarePassive("work", true, false, false, false, amqp.Table{})
		if err != nil {
			t.Fatal(err)
		}
		if holds(q.Messages) {
			return
		}
		if time.Since(began) > limit {
			t.Fatalf("%d messages stay", q.Messages)
		}
	}
}
