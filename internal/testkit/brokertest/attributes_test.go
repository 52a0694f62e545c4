package brokertest

import (
	"errors"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
)

func changed(n *Node, q *queues.Queue, c metadata.QueueChange) error {
	return n.Ask(func(done func(error)) { n.AlterQueue(nil, q, &c, done) })
}

// A queue's protocol attributes change atomically with its settings, and survive a crash.
func TestProtocolAttributes(t *testing.T) {
	n := Start(t, Options{})
	q, created, err := n.Declare(broker.QueueSpec{
		Name:               "jobs",
		Durable:            true,
		Settings:           queues.DefaultQueueSettings(),
		ProtocolAttributes: []byte("one"),
	})
	if err != nil || !created || string(q.Topic().ProtocolAttributes) != "one" {
		t.Fatalf("declared with %q: %v %v", q.Topic().ProtocolAttributes, created, err)
	}
	if _, created, err := n.Declare(broker.QueueSpec{
		Name:               "jobs",
		Durable:            true,
		Settings:           queues.DefaultQueueSettings(),
		ProtocolAttributes: []byte("other"),
	}); created || err != nil {
		t.Errorf("declared again with other notes: %v %v", created, err)
	}
	parsed := q.Topic().ReadProtocolAttributes(shard.SQSAttributes, func(t *shard.Topic) any { return string(t.ProtocolAttributes) + "!" })
	again := q.Topic().ReadProtocolAttributes(shard.SQSAttributes, func(*shard.Topic) any { return "?" })
	if parsed != "one!" || again != parsed {
		t.Errorf("parsed as %v, then %v", parsed, again)
	}

	s := q.OwnSettings()
	s.MaxLength = 7
	if err := changed(n, q, metadata.QueueChange{Was: []byte("one"), ProtocolAttributes: []byte("two"), Settings: &s}); err != nil {
		t.Fatal(err)
	}
	if err := changed(n, q, metadata.QueueChange{Was: []byte("one"), ProtocolAttributes: []byte("late")}); !errors.Is(err, broker.ErrChanged) {
		t.Errorf("a change of what was there before: %v", err)
	}
	s.MaxLength = -2
	if err := changed(n, q, metadata.QueueChange{Was: []byte("two"), Settings: &s}); !errors.Is(err, broker.ErrInvalidArgument) {
		t.Errorf("settings out of range: %v", err)
	}
	n = n.Crash(true)
	n.Settle()
	q = n.Queue("", "jobs")
	got := q.Topic()
	if string(got.ProtocolAttributes) != "two" || q.Settings().MaxLength != 7 || q.OwnSettings().MaxLength != 7 || got.Created == 0 {
		t.Errorf("after a crash: notes %q, at most %d messages, created at %d", got.ProtocolAttributes, q.Settings().MaxLength, got.Created)
	}

	// A policy overrides the queue's own settings without modifying them.
	n.putPolicy("p", "^jobs$", 3)
	if got := q.Settings().MaxLength; got != 3 || q.OwnSettings().MaxLength != 7 {
		t.Errorf("under a policy: at most %d messages, of its own %d", got, q.OwnSettings().MaxLength)
	}
	s = q.OwnSettings()
	s.MaxLength = 2
	if err := changed(n, q, metadata.QueueChange{Was: []byte("two"), Settings: &s}); err != nil ||
		q.Settings().MaxLength != 2 || q.Topic().ProtocolAttributes != nil {
		t.Errorf("%v: at most %d messages, notes %q", err, q.Settings().MaxLength, q.Topic().ProtocolAttributes)
	}

	// A topic can have protocol attributes too, but no queue settings.
	n.Create("log", 1)
	log := n.Queue("", "log")
	if err := changed(n, log, metadata.QueueChange{Settings: &s}); !errors.Is(err, broker.ErrNotQueue) {
		t.Errorf("settings for a topic: %v", err)
	}
	if err := changed(n, log, metadata.QueueChange{ProtocolAttributes: []byte("x")}); err != nil ||
		string(log.Topic().ProtocolAttributes) != "x" {
		t.Errorf("notes of a topic: %q, %v", log.Topic().ProtocolAttributes, err)
	}
	if err := n.Delete("log"); err != nil {
		t.Fatal(err)
	}
	if err := changed(n, log, metadata.QueueChange{Was: []byte("x")}); !errors.Is(err, broker.ErrUnknownQueue) {
		t.Errorf("notes of a topic that is gone: %v", err)
	}
}
