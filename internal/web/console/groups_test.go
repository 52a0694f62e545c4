package console_test

import (
	"net/http"
	"net/url"
	"strconv"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/redisgroups"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/group"
	"github.com/polylog-mq/polylog/internal/state/redisstream"
)

// commit commits offsets of a topic's partitions on behalf of a group without members.
func (w *world) commit(name string, t *shard.Topic, offsets ...record.Offset) {
	w.t.Helper()
	c := &group.Commit{Group: name, Generation: -1, Retention: -1, Topics: []group.CommitTopic{{Topic: t.ID, Name: t.Name}}}
	for i, o := range offsets {
		c.Topics[0].Partitions = append(c.Topics[0].Partitions, group.CommitPartition{Partition: int32(i), Offset: o, Epoch: -1})
	}
	if err := broker.AwaitContext(w.t.Context(), func(done func(error)) { w.s.Broker().Groups.CommitOffsets(c, done) }); err != nil {
		w.t.Fatal(err)
	}
}

// TestSeek previews the skipped and repeated records, and then moves a group.
func TestSeek(t *testing.T) {
	w := start(t)
	parts := w.topic("orders", 1)
	for range 50 {
		w.send(parts[0], "x")
	}
	w.commit("billing", parts[0].Topic(), 20)
	w.c.Sample()
	w.see("groups", "billing", "No members", ">30<")
	w.see("group?name=billing", "The group has no members.", "30 records unread", "orders/0")
	w.see("group?name=billing&to=end", "30 records will never be consumed", "Reset offsets, skip 30 records")
	w.see("group?name=billing&to=shift&shift=-5", "5 records will be consumed again", "--shift=-5")
	w.see("group?name=billing&to=time&time=2020-01-01", "20 records will be consumed again")
	w.refused(http.MethodGet, "group?name=billing&to=time&time=noon", nil, 400, "is not a time")
	w.refused(http.MethodGet, "group?name=none", nil, 404, "none")
	w.do("seek", url.Values{"name": {"billing"}, "to": {"shift"}, "shift": {"-5"}}, "offsets of billing were reset", ">35<")
	w.do("seek", url.Values{"name": {"billing"}, "to": {"end"}}, "0 records unread")
	w.do("delete-group", url.Values{"name": {"billing"}}, "The group billing was deleted", "No groups yet")
}

// TestQueuePages creates, changes, purges and deletes a queue.
func TestQueuePages(t *testing.T) {
	w := start(t)
	w.do("new-queue", url.Values{"name": {"mails"}, "limit": {"5"}, "failed": {"yes"}},
		"The queue mails was created", "0 messages ready, 0 consumers", "mails.failed")
	q := w.s.Broker().Queue("/", "mails")
	if s := q.Settings(); s.DeliveryLimit != 5 || !s.DeadLetter || s.DeadLetterKey != "mails.failed" {
		t.Errorf("%+v", s)
	}
	w.do("produce", url.Values{"name": {"mails"}, "value": {"hi"}, "back": {"queue"}}, "1 message was written to mails", "1 message ready")
	alter := func(name, value string) url.Values {
		return url.Values{"name": {"mails"}, "setting": {name}, "value": {value}}
	}
	w.do("alter-queue", alter("message-ttl", "15m"), "“Message TTL” was changed", "<dd>15m")
	w.do("alter-queue", alter("delivery-limit", ""), "was changed", "unlimited <span")
	if s := q.Settings(); s.MessageTTL != 900_000 || s.DeliveryLimit != -1 || s.DeadLetterKey != "mails.failed" {
		t.Errorf("%+v", s)
	}
	w.refused(http.MethodPost, "alter-queue", alter("message-ttl", "soon"), 400, "is not a valid value")
	w.refused(http.MethodPost, "alter-queue", alter("dead-letter-target", "nowhere"), 404, "nowhere")
	w.refused(http.MethodPost, "alter-queue", alter("colour", "red"), 400, "colour")
	w.see("queues", "mails.failed", "2 queues")
	w.do("purge", url.Values{"name": {"mails"}}, "1 message deleted")
	w.do("delete-queue", url.Values{"name": {"mails"}}, "The queue mails was deleted")
	w.refused(http.MethodGet, "queue?name=mails", nil, 404, "mails")
}

// TestRedisGroup shows, moves and deletes a Redis group that has the same name as a Kafka
// group.
func TestRedisGroup(t *testing.T) {
	w := start(t)
	q := w.topic("orders", 1)[0]
	for i := range 5 {
		w.send(q, strconv.Itoa(i))
	}
	w.commit("billing", q.Topic(), 4)
	b, create := w.s.Broker(), &redisstream.Create{In: redisstream.In{Partition: q.ID(), Group: "billing"}}
	_, err := broker.AwaitValueContext(t.Context(), func(done func(any, error)) {
		b.RedisGroups.Propose(nil, q.Partition(), nil, create, done)
	})
	if err != nil {
		t.Fatal(err)
	}
	next := func(want string) {
		t.Helper()
		var got string
		_, err := broker.AwaitValueContext(t.Context(), func(done func(redisstream.Taken, error)) {
			b.RedisGroups.Group(q.Partition(), []byte("billing")).Deliver(nil, &redisgroups.Delivery{
				Consumer: "worker", Most: 1, Done: done, Each: func(_ record.EntryID, r *record.Record) bool { got = string(r.Value); return false },
			})
		})
		if err != nil || got != want {
			t.Fatalf("the group goes on with %q, want %q (%v)", got, want, err)
		}
	}
	form := func(to string) url.Values {
		return url.Values{"name": {"billing"}, "stream": {"orders"}, "to": {to}, "shift": {"2"}}
	}
	next("0")
	w.c.Sample()
	w.see("groups", "stream=orders", ">redis<", ">kafka<")
	w.see("group?name=billing&stream=orders", "worker", "1 pending record", `data-l="records">4<`)
	for _, c := range [][2]string{{"shift", "3"}, {"start", "0"}, {"end", ""}} {
		w.do("seek", form(c[0]), "offsets of billing were reset")
		next(c[1])
	}
	w.do("delete-group", form(""), "The group billing was deleted")
	w.refused(http.MethodGet, "group?name=billing&stream=orders", nil, 404, "billing on orders")
	w.see("group?name=billing", `data-l="records">1<`)
}

// TestQueueHistory: each point of a graph keeps the value of its own time.
func TestQueueHistory(t *testing.T) {
	w := start(t)
	q := w.queue("mails", "")
	for range 3 {
		w.send(q, "x")
		if err := broker.AwaitContext(t.Context(), func(done func(error)) { q.CatchUp(func() { done(nil) }) }); err != nil {
			t.Fatal(err)
		}
		w.c.Sample()
	}
	w.see("queues", `data-spark="1,2,3"`)
}
