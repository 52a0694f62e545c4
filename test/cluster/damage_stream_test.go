package cluster

import (
	"bytes"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// TestStreamConsumerMeetsDamage: a stream consumer that reaches a damaged record waits for the
// repair, and receives every record.
func TestStreamConsumerMeetsDamage(t *testing.T) {
	t.Parallel()
	servers := three(t, "--disk-scrub-rate", "0")
	fillArchive(t, servers)
	until(t, servers[1], "healthy", healthy)
	s := servers[2]
	damageRecord(t, s, 1500)
	ch := channelAt(t, s)
	check(t, ch.Qos(100, 0, false))
	deliveries, err := ch.Consume(archive, "", false, false, false, false, amqp.Table{"x-stream-offset": "first"})
	check(t, err)
	limit := time.After(patience)
	for n := range archived {
		select {
		case d, ok := <-deliveries:
			if !ok || !bytes.Equal(d.Body, archivedValue(n)) {
				t.Fatalf("record %d is %.20q; cancelled: %v", n, d.Body, !ok)
			}
			check(t, d.Ack(false))
		case <-limit:
			t.Fatalf("the consumer has stopped at record %d", n)
		}
	}
	if storeMetric(t, s, "polylog_damage_found_total") == 0 {
		t.Error("the consumer has not met the damage")
	}
}

// The lookup of a consumer's first offset waits for the repair too.
func TestStreamOffsetLookupMeetsDamage(t *testing.T) {
	t.Parallel()
	servers := three(t, "--disk-scrub-rate", "0")
	fillArchive(t, servers)
	until(t, servers[1], "healthy", healthy)
	s := servers[2]
	damageRecord(t, s, archived-1)
	ch := channelAt(t, s)
	check(t, ch.Qos(100, 0, false))
	deliveries, err := ch.Consume(archive, "", false, false, false, false, amqp.Table{"x-stream-offset": "last"})
	check(t, err)
	if d := next(t, deliveries); !bytes.Equal(d.Body, archivedValue(archived-1)) {
		t.Errorf("the first delivery is %.20q", d.Body)
	}
	if storeMetric(t, s, "polylog_damage_found_total") == 0 {
		t.Error("the consumer has not met the damage")
	}
}
