package mirror

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/redis/go-redis/v9"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func (n node) channel() *amqp.Channel {
	conn, err := amqp.Dial(n.AMQP())
	check(n.t, err)
	n.t.Cleanup(func() { conn.Close() })
	ch, err := conn.Channel()
	check(n.t, err)
	check(n.t, ch.Confirm(false))
	return ch
}

func (n node) redis() *redis.Client {
	c := redis.NewClient(&redis.Options{Addr: n.Address("redis")})
	n.t.Cleanup(func() { c.Close() })
	return c
}

func publish(ctx context.Context, ch *amqp.Channel, exchange, key string, m amqp.Publishing) error {
	confirmed, err := ch.PublishWithDeferredConfirmWithContext(ctx, exchange, key, false, false, m)
	if err == nil && !confirmed.Wait() {
		err = fmt.Errorf("the message for %q was not confirmed", key)
	}
	return err
}

// drain takes all ready messages of a queue, which must be flagged as redelivered.
func drain(t *testing.T, ch *amqp.Channel, queue string) (bodies []string) {
	t.Helper()
	for {
		d, ok, err := ch.Get(queue, true)
		check(t, err)
		if !ok {
			return bodies
		}
		bodies = append(bodies, string(d.Body))
		if !d.Redelivered {
			t.Errorf("%s of %s is not flagged as redelivered", d.Body, queue)
		}
	}
}

// prepareQueues publishes five messages. It accepts one, rejects one and holds one.
func prepareQueues(t *testing.T, ch *amqp.Channel) {
	for queue, args := range map[string]amqp.Table{
		"dead": nil, "work": {"x-max-priority": int32(5), "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"},
	} {
		_, err := ch.QueueDeclare(queue, true, false, false, false, args)
		check(t, err)
	}
	check(t, ch.ExchangeDeclare("orders", "direct", true, false, false, false, nil))
	check(t, ch.QueueBind("work", "new", "orders", false, nil))
	for _, body := range []string{"held", "accepted", "rejected", "waiting"} {
		check(t, publish(t.Context(), ch, "orders", "new", amqp.Publishing{Body: []byte(body)}))
	}
	for _, settle := range []func(amqp.Delivery) error{
		func(amqp.Delivery) error { return nil },
		func(d amqp.Delivery) error { return d.Ack(false) },
		func(d amqp.Delivery) error { return d.Reject(false) },
	} {
		d, _, err := ch.Get("work", false)
		check(t, err)
		check(t, settle(d))
	}
	check(t, publish(t.Context(), ch, "orders", "new", amqp.Publishing{Body: []byte("urgent"), Priority: 5}))
	await(t, func() string {
		q, err := ch.QueueDeclarePassive("dead", true, false, false, false, nil)
		return unless(err == nil && q.Messages == 1, "no dead letter: %v", err)
	})
}

// prepareStream leaves the entries 1-1, 3-1 and 4-1, of which the group has 3-1 pending.
func prepareStream(t *testing.T, r *redis.Client) {
	ctx := t.Context()
	for i := range 4 {
		check(t, r.XAdd(ctx, &redis.XAddArgs{Stream: "events", ID: fmt.Sprint(i+1, "-1"), Values: []string{"n", "v"}}).Err())
	}
	check(t, r.XGroupCreate(ctx, "events", "workers", "0").Err())
	check(t, r.XReadGroup(ctx, &redis.XReadGroupArgs{Group: "workers", Consumer: "a", Streams: []string{"events", ">"}, Count: 3}).Err())
	check(t, r.XAck(ctx, "events", "workers", "1-1", "2-1").Err())
	check(t, r.XDel(ctx, "events", "2-1").Err())
}

// TestLossOfASite destroys the source while a processor works there, and fails over.
func TestLossOfASite(t *testing.T) {
	t.Parallel()
	source, target := start(t), start(t)
	prepareQueues(t, source.channel())
	prepareStream(t, source.redis())
	for _, user := range []string{"stays", "leaves"} {
		source.call("PUT", "/v1/users/"+user, `{"password": "long enough"}`)
	}
	source.run("topic create input --partitions 1")
	source.run("topic create output --partitions 1")
	from := connect(t, source.Kafka())
	from.produce("input", 1, 10_000)
	target.mirror(source.HTTP())
	for _, topic := range []string{"input", "output", "work", "dead", "events"} {
		target.awaitTopic(topic, apitypes.TopicFollowing, "")
	}
	target.shows("GET", "/v1/users", "", "leaves")
	source.call("DELETE", "/v1/users/leaves", "")
	await(t, func() string {
		_, users := target.call("GET", "/v1/users", "")
		_, bindings := target.call("GET", "/v1/bindings", "")
		return unless(!strings.Contains(users, "leaves") && strings.Contains(bindings, "orders"), "the definitions lag: %s, %s", users, bindings)
	})
	if early := drain(t, target.channel(), "work"); len(early) > 0 {
		t.Fatalf("a mirrored queue delivers %v", early)
	}
	to, ctx := connect(t, target.Kafka()), t.Context()
	for i := int64(0); to.committed("processor") == "" || i%50 != 49; i++ { // each output precedes the commit of its input
		check(t, from.ProduceSync(ctx, &kgo.Record{Topic: "output"}).FirstErr())
		from.commit("processor", "input", i+1)
	}
	source.Kill()
	target.run("mirror failover " + name)

	processed, _ := strconv.Atoi(strings.Fields(to.committed("processor"))[0])
	if outputs := to.read(new(to.describe("output")), 0).records; processed == 0 || outputs < processed {
		t.Errorf("%d inputs count as processed, and %d outputs exist", processed, outputs)
	}
	ch, r := target.channel(), target.redis()
	got := slices.Concat(drain(t, ch, "work"), drain(t, ch, "dead"))
	if !slices.Equal(got, []string{"urgent", "held", "waiting", "rejected"}) {
		t.Errorf("the queues deliver %v", got)
	}
	check(t, publish(ctx, ch, "orders", "new", amqp.Publishing{Body: []byte("new")}))
	if d, ok, err := ch.Get("work", true); err != nil || !ok || d.Redelivered {
		t.Errorf("a new message arrives as %+v: %v", d, err)
	}
	target.shows("GET", "/v1/users", "", "stays")
	pending := r.XPendingExt(ctx, &redis.XPendingExtArgs{Stream: "events", Group: "workers", Start: "-", End: "+", Count: 9}).Val()
	next := r.XReadGroup(ctx, &redis.XReadGroupArgs{Group: "workers", Consumer: "b", Streams: []string{"events", ">"}, Block: -1}).Val()
	if len(pending) != 1 || pending[0].ID != "3-1" || len(next) != 1 || next[0].Messages[0].ID != "4-1" || r.XLen(ctx, "events").Val() != 3 {
		t.Errorf("the stream's group has %v pending, and reads %v", pending, next)
	}
}
