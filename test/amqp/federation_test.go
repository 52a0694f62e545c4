package amqp

import (
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/test/harness"
)

// TestFederationLosesNothing: whichever end of a link is killed, every message published
// upstream arrives in the queue "work".
func TestFederationLosesNothing(t *testing.T) {
	const messages = 20_000
	for kind, exchange := range map[string]string{"exchanges": "x", "queues": ""} {
		t.Run(kind, func(t *testing.T) {
			from, to := harness.Start(t), harness.Start(t)
			ch := channel(t, dial(t, to))
			declare(t, ch, "work", nil)
			if err := ch.ExchangeDeclare("x", "direct", true, false, false, false, nil); err != nil {
				t.Fatal(err)
			}
			if err := ch.QueueBind("work", "work", "x", false, nil); err != nil {
				t.Fatal(err)
			}
			for _, line := range [][]string{
				{"federation", "set", "up", "uri=" + from.AMQP(), "prefetch-count=20", "reconnect-delay=0.1"},
				{"policy", "set", "up", "^(x|work)$", "--apply-to=" + kind, "federation-upstream=up"},
			} {
				if _, errs, code := to.CLI("", line...); code != 0 {
					t.Fatal(errs)
				}
			}
			for began := time.Now(); ; <-time.After(5 * time.Millisecond) {
				if out, _, _ := to.CLI("", "federation", "list"); strings.Contains(out, "running") {
					break
				}
				if time.Since(began) > limit {
					t.Fatal("no link runs")
				}
			}
			all, up := bodies(messages), channel(t, dial(t, from))
			publishTo(t, up, exchange, "work", all[:messages/2]...)
			to.Stop()
			publishTo(t, up, exchange, "work", all[messages/2:]...) // the upstream queue of a federated exchange still exists
			to.Restart()
			seen := map[string]bool{}
			for i, victim := range []*harness.Server{from, to, from, to} {
				take(t, to, seen, messages*(i+1)/6)
				victim.Kill()
				victim.Restart()
			}
			take(t, to, seen, messages)
		})
	}
}

// take consumes the queue "work" until it has seen n distinct messages.
func take(t *testing.T, s *harness.Server, seen map[string]bool, n int) {
	t.Helper()
	c := dial(t, s)
	defer c.Close()
	ch := channel(t, c)
	if err := ch.Qos(100, 0, false); err != nil {
		t.Fatal(err)
	}
	deliveries, err := ch.Consume("work", "", false, false, false, false, nil)
	if err != nil {
		t.Fatal(err)
	}
	for len(seen) < n {
		select {
		case d := <-deliveries:
			seen[string(d.Body)] = true
			if err := d.Ack(false); err != nil {
				t.Fatal(err)
			}
		case <-time.After(limit):
			t.Fatalf("%d messages of %d", len(seen), n)
		}
	}
}
