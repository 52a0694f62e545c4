package stored

import (
	"crypto/md5"
	"crypto/sha256"
	"crypto/sha512"
	_ "embed"
	"encoding/base64"
	"fmt"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// definitions holds one of every kind of declarable object, with the placeholder ERA in the
// names.
//
//go:embed definitions.json
var definitions string

// define imports definitions.json: users, whose passwords are "secret", and one of every other
// kind of object.
func (w *world) define(era string) {
	w.t.Helper()
	salted := []byte("saltsecret")
	hash := func(sum []byte) string { return base64.StdEncoding.EncodeToString(append([]byte("salt"), sum...)) }
	of256, of512, ofMD5 := sha256.Sum256(salted), sha512.Sum512(salted), md5.Sum(salted)
	text := strings.NewReplacer("ERA", era, "HASH256", hash(of256[:]),
		"HASH512", hash(of512[:]), "HASHMD5", hash(ofMD5[:])).Replace(definitions)
	if out, errs, code := w.server.CLI(text, "definitions", "import", "-"); code != 0 {
		w.t.Fatal(out, errs)
	}
}

// channel opens a channel with confirms on a new connection, which stays open until the server
// has exited.
func (w *world) channel(vhost string) *amqp.Channel {
	w.t.Helper()
	c, err := amqp.DialConfig(w.server.AMQP(), amqp.Config{Vhost: vhost})
	w.must(err)
	w.t.Cleanup(func() { _ = c.Close() }) // the server is gone
	ch, err := c.Channel()
	w.must(err)
	w.must(ch.Confirm(false))
	return ch
}

// send publishes a message and reports whether it was confirmed.
func (w *world) send(ch *amqp.Channel, exchange, key string, m amqp.Publishing) bool {
	w.t.Helper()
	m.DeliveryMode = amqp.Persistent
	d, err := ch.PublishWithDeferredConfirmWithContext(w.ctx, exchange, key, true, false, m)
	w.must(err)
	ok, err := d.WaitContext(w.ctx)
	w.must(err)
	return ok
}

// sendAll publishes messages that are told apart by their bodies.
func (w *world) sendAll(ch *amqp.Channel, queue string, bodies ...string) {
	w.t.Helper()
	for _, b := range bodies {
		if !w.send(ch, "", queue, amqp.Publishing{Body: []byte(b)}) {
			w.t.Fatalf("%s refuses %s", queue, b)
		}
	}
}

// take gets the next message of a queue.
func (w *world) take(ch *amqp.Channel, queue string) amqp.Delivery {
	w.t.Helper()
	d, ok, err := ch.Get(queue, false)
	w.must(err)
	if !ok {
		w.t.Fatalf("there is nothing in %s", queue)
	}
	return d
}

// holds waits until a queue has n ready messages. Earlier acknowledgements on the same channel
// are committed by then.
func (w *world) holds(ch *amqp.Channel, queue string, n int) {
	w.t.Helper()
	w.until(fmt.Sprintf("%d messages in %s", n, queue), func() bool {
		q, err := ch.QueueDeclarePassive(queue, true, false, false, false, nil)
		w.must(err)
		return q.Messages == n
	})
}

// queues fills queues of each kind and leaves messages in each state.
func (w *world) queues(era string) {
	w.t.Helper()
	ch := w.channel("/")
	name := func(queue string) string { return era + "." + queue }

	// One message each: acknowledged, unacknowledged at shutdown, requeued, and never
	// delivered.
	w.sendAll(ch, name("classic"), "acknowledged", "held", "given back")
	if !w.send(ch, "", name("classic"), amqp.Publishing{
		ContentType: "text/plain", ContentEncoding: "utf-8", Priority: 4, CorrelationId: "correlation", ReplyTo: "reply", MessageId: "message",
		Timestamp: then, Type: "type", UserId: "guest", AppId: "app", Body: []byte("all properties"),
		Headers: amqp.Table{
			"text":    "ü",
			"n":       int64(-5),
			"yes":     true,
			"nothing": nil,
			"list":    []any{int32(1), "two"},
			"table":   amqp.Table{"x": 1.5},
			"when":    then.UTC(),
		},
	}) {
		w.t.Fatal("not confirmed")
	}
	first, _, third := w.take(ch, name("classic")), w.take(ch, name("classic")), w.take(ch, name("classic"))
	w.must(first.Ack(false), third.Nack(false, true))
	w.holds(ch, name("classic"), 2)

	// One message is requeued once, the other until it is dead-lettered.
	w.sendAll(ch, name("quorum"), "returned too often", "returned once")
	for range 3 {
		d := w.take(ch, name("quorum"))
		w.must(d.Nack(false, true))
	}
	w.holds(ch, name("dead"), 1)
	d := w.take(ch, name("quorum"))
	w.must(d.Nack(false, true))
	w.holds(ch, name("quorum"), 1)

	for i := range 3 {
		w.send(ch, "", name("stream"), amqp.Publishing{
			Body:    fmt.Appendf(nil, "message %d", i),
			Headers: amqp.Table{"x-stream-filter-value": fmt.Sprint(i)},
		})
	}
	for _, p := range []uint8{0, 5, 9, 5} {
		w.send(ch, "", name("priority"), amqp.Publishing{Body: fmt.Appendf(nil, "priority %d", p), Priority: p})
	}

	// Overflow: one queue dead-letters its oldest message, the other refuses the newest.
	w.sendAll(ch, name("short"), "pushed out", "second", "third")
	w.holds(ch, name("dead"), 2)
	w.sendAll(ch, name("full"), "first", "second")
	if w.send(ch, "", name("full"), amqp.Publishing{Body: []byte("refused")}) {
		w.t.Fatal("a full queue takes more")
	}

	w.later(ch, era)
	w.settled(ch, era)
	w.shop(era)
}

// later publishes messages whose timers fire within the hour.
func (w *world) later(ch *amqp.Channel, era string) {
	w.t.Helper()
	w.send(ch, "", era+".ttl", amqp.Publishing{Body: []byte("expired"), Expiration: "1"})
	w.holds(ch, era+".late", 1)
	w.sendAll(ch, era+".ttl", "expires with its queue's time")
	w.send(ch, "", era+".ttl", amqp.Publishing{Body: []byte("expires by itself"), Expiration: "1200000"})
	for i, d := range []time.Duration{40 * time.Minute, 20 * time.Minute, time.Millisecond} {
		w.send(ch, era+".delay", "later", amqp.Publishing{
			Body:    fmt.Appendf(nil, "delay %d", i),
			Headers: amqp.Table{"x-delay": d.Milliseconds()},
		})
	}
	w.holds(ch, era+".delayed", 1)
	w.sendAll(ch, era+".retry", "tried once")
	d := w.take(ch, era+".retry")
	w.must(d.Nack(false, true))
	w.holds(ch, era+".retry", 0)
}

// settled leaves queues in which some messages are settled.
func (w *world) settled(ch *amqp.Channel, era string) {
	w.t.Helper()
	w.sendAll(ch, era+".kept", "one", "two")
	for range 2 {
		d := w.take(ch, era+".kept")
		w.must(d.Ack(false))
	}
	var held []amqp.Delivery
	for i := range 10 {
		w.sendAll(ch, era+".gaps", fmt.Sprintf("number %d", i))
	}
	for range 10 {
		held = append(held, w.take(ch, era+".gaps"))
	}
	for i, d := range held {
		switch i {
		case 1, 2, 5, 9:
			w.must(d.Ack(false))
		}
	}
	w.holds(ch, era+".gaps", 0)
}

// settleMore settles messages that an earlier call of fill wrote under the given name prefix.
// It also commits offsets and deletes objects.
func (w *world) settleMore(era string) {
	w.t.Helper()
	ch := w.channel("/")
	d := w.take(ch, era+".full")
	w.must(d.Ack(false))
	w.sendAll(ch, era+".full", "there is room again")
	_, err := ch.QueuePurge(era+".short", false)
	w.must(err)
	w.holds(ch, era+".full", 2)
	w.cli("topic", "trim", era+".gzip", "--before", "1")
	w.cli("topic", "alter", era+".snappy", "--config", "retention.bytes=987654321")
	w.commit(era+".plain", era+".none", "further", 3)
	w.cli("group", "delete", era+".gone")
}

// shop fills a separate vhost.
func (w *world) shop(era string) {
	w.t.Helper()
	ch := w.channel(era + "-shop")
	w.send(ch, "topic", "order.1.paid", amqp.Publishing{Body: []byte("by topic")})
	w.send(ch, "direct", "unknown", amqp.Publishing{Body: []byte("by the alternate exchange")})
	w.holds(ch, "work", 1)
	w.holds(ch, "odd name/ü", 1)
	// Non-durable objects do not survive a restart.
	_, err := ch.QueueDeclare("transient", false, false, false, false, nil)
	w.must(err)
	w.must(ch.ExchangeDeclare("transient", "fanout", false, false, false, false, nil))
	w.must(ch.QueueBind("transient", "", "transient", false, nil))
}
