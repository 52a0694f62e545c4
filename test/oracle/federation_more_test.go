package oracle

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	rabbitmq "github.com/rabbitmq/amqp091-go"

	"github.com/polylog-mq/polylog/test/harness"
)

// TestFederationHops federates an exchange around a ring of three vhosts, on RabbitMQ and on
// Polylog. A message must travel as far as max-hops allows, and reach no vhost twice.
func TestFederationHops(t *testing.T) {
	rabbit, polylog := federators(t)
	for _, ring := range [][3]broker{
		{rabbit, rabbit, rabbit}, {rabbit, polylog, rabbit}, {polylog, rabbit, polylog}, {polylog, polylog, polylog},
	} {
		// The test publishes "m" at vhost 0, then "end" at vhost 1 once "m" is there, then
		// "stop" at vhost 2 once "end" is there.
		for hops, want := range map[int][3]string{
			1: {"m stop", "m end", "end stop"},
			2: {"m end stop", "m end stop", "m end stop"},
			3: {"m end stop", "m end stop", "m end stop"},
		} {
			t.Run(fmt.Sprintf("%s-%s-%s/%d", ring[0].name, ring[1].name, ring[2].name, hops), func(t *testing.T) { round(t, ring, hops, want) })
		}
	}
}

// federators starts a RabbitMQ and a Polylog, which stop when the test ends.
func federators(t *testing.T) (rabbit, polylog broker) {
	t.Helper()
	if !*federating {
		t.Skip("-federation starts RabbitMQ")
	}
	address, api, stop, err := startRabbit(t.TempDir())
	if err != nil {
		t.Skip(err)
	}
	t.Cleanup(stop)
	server := harness.Start(t)
	return broker{"RabbitMQ", "amqp://guest:guest@" + address + "/", api}, broker{"Polylog", server.AMQP(), server.HTTP() + "/api/"}
}

func round(t *testing.T, ring [3]broker, hops int, want [3]string) {
	vhost := func(i int) string { return fmt.Sprintf("ring%d", i%3) }
	for i, b := range ring {
		api(t, "PUT", b.api+"vhosts/"+vhost(i), `{}`)
		defer api(t, "DELETE", b.api+"vhosts/"+vhost(i), "")
		api(t, "PUT", b.api+"permissions/"+vhost(i)+"/guest", `{"configure":".*","write":".*","read":".*"}`)
		api(t, "PUT", b.api+"exchanges/"+vhost(i)+"/x", `{"type":"topic"}`)
		api(t, "PUT", b.api+"queues/"+vhost(i)+"/q", `{"durable":true}`)
		api(t, "POST", b.api+"bindings/"+vhost(i)+"/e/x/q/q", `{"routing_key":"k"}`)
	}
	for i, b := range ring {
		api(t, "PUT", b.api+"parameters/federation-upstream/"+vhost(i)+"/u",
			fmt.Sprintf(`{"value":{"uri":"%s","max-hops":%d}}`, ring[(i+2)%3].address+vhost(i+2), hops))
		api(t, "PUT", b.api+"policies/"+vhost(i)+"/p", `{"pattern":"^x$","definition":{"federation-upstream-set":"all"}}`)
	}
	for i, b := range ring { // a vhost has its own binding, plus one for each other queue within max-hops
		eventually(t, "the bindings", func() (string, bool) {
			got := api(t, "GET", b.api+"exchanges/"+vhost(i)+"/x/bindings/source", "")
			return got, strings.Count(got, `"routing_key":"k"`) == 1+min(hops, 2)
		})
	}
	for i, message := range []string{"m", "end", "stop"} {
		api(t, "POST", ring[i].api+"exchanges/"+vhost(i)+"/x/publish",
			`{"properties":{},"routing_key":"k","payload":"`+message+`","payload_encoding":"string"}`)
		next := (i + 1) % 3
		eventually(t, message, func() (string, bool) {
			got := waiting(t, ring[next], vhost(next))
			return got, strings.Contains(got, message)
		})
	}
	for i, b := range ring {
		eventually(t, vhost(i), func() (string, bool) {
			got := waiting(t, b, vhost(i))
			return got, got == want[i]
		})
	}
}

// waiting returns the messages in the queue q of a vhost, which stay there.
func waiting(t *testing.T, b broker, vhost string) string {
	t.Helper()
	var list []struct{ Payload string }
	err := json.Unmarshal([]byte(api(t, "POST",
		b.api+"queues/"+vhost+"/q/get", `{"count":9,"ackmode":"ack_requeue_true","encoding":"auto"}`)), &list)
	if err != nil {
		t.Fatal(err)
	}
	var all []string
	for _, m := range list {
		all = append(all, m.Payload)
	}
	return strings.Join(all, " ")
}

// eventually waits until the given function returns true.
func eventually(t *testing.T, what string, look func() (got string, ok bool)) {
	t.Helper()
	for began := time.Now(); ; <-time.After(20 * time.Millisecond) {
		got, ok := look()
		if ok {
			return
		}
		if time.Since(began) > 30*time.Second {
			t.Fatalf("%s: %s", what, got)
		}
	}
}

// TestFederationCrashes: every message published upstream arrives downstream, although both
// servers crash during the transfer.
func TestFederationCrashes(t *testing.T) {
	if !*federating {
		t.Skip("-federation starts RabbitMQ")
	}
	var ports rabbitPorts
	var err error
	for i := range ports {
		if ports[i], err = freePort(); err != nil {
			t.Fatal(err)
		}
	}
	dir := t.TempDir()
	address, base, kill, err := runRabbit(dir, ports)
	if err != nil {
		t.Skip(err)
	}
	t.Cleanup(func() { kill() })
	server := harness.Start(t)
	rabbit := broker{"RabbitMQ", "amqp://guest:guest@" + address + "/", base}
	polylog := broker{"Polylog", server.AMQP(), server.HTTP() + "/api/"}
	crash := map[string]func(){
		"Polylog": func() { server.Kill(); server.Restart() },
		"RabbitMQ": func() {
			kill()
			_, _, again, err := runRabbit(dir, ports)
			if err != nil {
				t.Fatal(err)
			}
			kill = again
		},
	}
	for _, pair := range [][2]broker{{rabbit, polylog}, {polylog, rabbit}} {
		for _, kind := range []string{"exchanges", "queues"} {
			t.Run(kind+" of "+pair[1].name, func(t *testing.T) { crashes(t, pair[0], pair[1], kind, crash) })
		}
	}
}

func crashes(t *testing.T, up, down broker, kind string, crash map[string]func()) {
	const messages = 3000 // between two crashes
	exchange, key := map[string]string{"exchanges": "x"}[kind], "to-"+kind
	api(t, "PUT", down.api+"exchanges/%2F/x", `{"type":"direct","durable":true}`)
	api(t, "PUT", down.api+"queues/%2F/"+key, `{"durable":true}`)
	api(t, "POST", down.api+"bindings/%2F/e/x/q/"+key, `{"routing_key":"`+key+`"}`)
	api(t, "PUT", down.api+"parameters/federation-upstream/%2F/u",
		`{"value":{"uri":"`+strings.TrimSuffix(up.address, "/")+`","reconnect-delay":1,"prefetch-count":50}}`)
	api(t, "PUT", down.api+"policies/%2F/p", `{"pattern":"^(x|`+key+`)$","apply-to":"`+kind+`","definition":{"federation-upstream":"u"}}`)
	running(t, down, strings.TrimSuffix(kind, "s"))
	defer api(t, "DELETE", down.api+"policies/%2F/p", "")
	seen := map[string]bool{}
	for i, victim := range []broker{up, down, up} {
		send(t, up, exchange, key, i*messages, (i+1)*messages)
		receive(t, down, key, seen, i*messages+messages/3)
		crash[victim.name]()
		if victim == down && down.name == "RabbitMQ" {
			// A crash can make RabbitMQ forget which of its two exchanges at the upstream is in use.
			// It then deletes that one and declares it again, and misses what is published meanwhile.
			running(t, down, strings.TrimSuffix(kind, "s"))
		}
	}
	receive(t, down, key, seen, 3*messages)
}

// send publishes the messages of these numbers, and waits for all confirms.
func send(t *testing.T, b broker, exchange, key string, from, to int) {
	t.Helper()
	ch, end := channel(t, b)
	defer end()
	if err := ch.Confirm(false); err != nil {
		t.Fatal(err)
	}
	var last *rabbitmq.DeferredConfirmation
	for i := range to - from {
		c, err := ch.PublishWithDeferredConfirm(exchange, key, false, false, rabbitmq.Publishing{
			DeliveryMode: rabbitmq.Persistent,
			Body:         fmt.Append(nil, from+i),
		})
		if err != nil {
			t.Fatal(err)
		}
		if last != nil && !last.Wait() {
			t.Fatal("refused")
		}
		last = c
	}
	if !last.Wait() {
		t.Fatal("refused")
	}
}

// receive consumes a queue until it has seen n distinct messages.
func receive(t *testing.T, b broker, queue string, seen map[string]bool, n int) {
	t.Helper()
	ch, end := channel(t, b)
	defer end()
	if err := ch.Qos(100, 0, false); err != nil {
		t.Fatal(err)
	}
	deliveries, err := ch.Consume(queue, "", false, false, false, false, nil)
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
		case <-time.After(30 * time.Second):
			t.Fatalf("%d messages of %d", len(seen), n)
		}
	}
}

// channel returns a channel on a new connection, and a function that closes the connection.
func channel(t *testing.T, b broker) (ch *rabbitmq.Channel, end func()) {
	t.Helper()
	c, err := rabbitmq.Dial(b.address)
	if err != nil {
		t.Fatal(err)
	}
	if ch, err = c.Channel(); err != nil {
		t.Fatal(err)
	}
	return ch, func() { _ = c.Close() }
}
