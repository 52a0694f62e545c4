package amqp

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/refusal"
	"github.com/polylog-mq/polylog/internal/state/lease"
)

func TestArguments(t *testing.T) {
	base := queues.DefaultQueueSettings()
	with := func(change func(*queues.QueueSettings)) queues.QueueSettings {
		s := base
		change(&s)
		return s
	}
	small := func(name string, n byte) field.Table {
		return field.Table(nil).AppendValue(name, field.Value{Tag: field.TagInt8, Raw: []byte{n}})
	}
	text := func(name, value string) field.Table { return field.Table(nil).AppendString(name, value) }
	number := func(name string, n int64) field.Table { return field.Table(nil).AppendInt(name, n) }
	for _, c := range []struct {
		name string
		args field.Table
		want queues.QueueSettings
		err  string
	}{
		{"nothing", nil, base, ""},
		{"something unknown", text("x-what", "ever"), base, ""},
		{"a lifetime", number("x-message-ttl", 0), with(func(s *queues.QueueSettings) { s.MessageTTL = 0 }), ""},
		{"of another width", small("x-message-ttl", 9), with(func(s *queues.QueueSettings) { s.MessageTTL = 9 }), ""},
		{"that is negative", number("x-message-ttl", -1), base, "PRECONDITION_FAILED - invalid arg 'x-message-ttl' for queue: {value_negative,-1}"},
		{"that is a string", text("x-message-ttl", "1000"), base, "PRECONDITION_FAILED - invalid arg 'x-message-ttl' for queue: \"expected integer, got longstr\""},
		{"that is too long", number("x-message-ttl", 315_360_000_001), base, "PRECONDITION_FAILED - invalid arg 'x-message-ttl' for queue: {value_too_large,315360000001}"},
		{"idle for no time", number("x-expires", 0), base, "PRECONDITION_FAILED - invalid arg 'x-expires' for queue: {value_zero,0}"},
		{"idle", number("x-expires", 1), with(func(s *queues.QueueSettings) { s.Expires = 1 }), ""},
		{"limits", append(number("x-max-length", 3), number("x-max-length-bytes", 4)...), with(func(s *queues.QueueSettings) { s.MaxLength, s.MaxBytes = 3, 4 }), ""},
		{"an overflow", text("x-overflow", "reject-publish"), with(func(s *queues.QueueSettings) { s.Overflow = queues.RejectPublish }), ""},
		{"no overflow", text("x-overflow", "explode"), base, `PRECONDITION_FAILED - invalid arg 'x-overflow' for queue: invalid_overflow`},
		{
			"dead letters", text("x-dead-letter-exchange", "d"),
			with(func(s *queues.QueueSettings) { s.DeadLetter, s.KeepKeys, s.DeadLetterExchange = true, true, "d" }), "",
		},
		{
			"dead letters with a key", text("x-dead-letter-exchange", "").AppendString("x-dead-letter-routing-key", "k"),
			with(func(s *queues.QueueSettings) { s.DeadLetter, s.DeadLetterKey = true, "k" }), "",
		},
		{"a key alone", text("x-dead-letter-routing-key", "k"), base, "PRECONDITION_FAILED - invalid arg 'x-dead-letter-routing-key' for queue: routing_key_but_no_dlx_defined"},
		{"priorities", number("x-max-priority", 255), with(func(s *queues.QueueSettings) { s.MaxPriority = 255 }), ""},
		{"too many", number("x-max-priority", 256), base, "PRECONDITION_FAILED - invalid arg 'x-max-priority' for queue: {max_value_exceeded,256}"},
		{"one active", field.Table(nil).AppendBool("x-single-active-consumer", true), with(func(s *queues.QueueSettings) { s.SingleActive = true }), ""},
		{"quorum", text("x-queue-type", "quorum"), with(func(s *queues.QueueSettings) { s.DeliveryLimit = lease.CountOnly }), ""},
		{
			"quorum with a limit", text("x-queue-type", "quorum").AppendInt("x-delivery-limit", 3),
			with(func(s *queues.QueueSettings) { s.DeliveryLimit = 3 }), "",
		},
		{"quorum without a limit", text("x-queue-type", "quorum").AppendInt("x-delivery-limit", -5), with(func(s *queues.QueueSettings) { s.DeliveryLimit = lease.CountOnly }), ""},
		{"a consumer timeout of 0, which is none", number("x-consumer-timeout", 0), with(func(s *queues.QueueSettings) { s.ConsumerTimeout = lease.MaxTime }), ""},
		{"quorum with priorities", text("x-queue-type", "quorum").AppendInt("x-max-priority", 3), base, "PRECONDITION_FAILED - invalid arg 'x-max-priority' for queue of queue type rabbit_quorum_queue"},
		{"a stream", text("x-queue-type", "stream").AppendString("x-max-age", "7D"), base, ""},
		{"a stream of workers", text("x-queue-type", "stream").AppendBool("x-single-active-consumer", true), base, "PRECONDITION_FAILED - invalid arg 'x-single-active-consumer' for queue of queue type rabbit_stream_queue"},
		{"an age of a queue", text("x-max-age", "7D"), base, "PRECONDITION_FAILED - invalid arg 'x-max-age' for queue of queue type rabbit_classic_queue"},
		{"another type", text("x-queue-type", "pile"), base, `PRECONDITION_FAILED - invalid arg 'x-queue-type' for queue: "unsupported queue type 'pile'"`},
		{"lazy", text("x-queue-mode", "lazy").AppendInt("x-queue-version", 2), base, ""},
		{"a place of the leader", text("x-queue-leader-locator", "balanced"), base, ""},
	} {
		got, err := settingsOf(c.args, "queue")
		switch {
		case c.err != "":
			if err == nil || err.Error() != c.err {
				t.Errorf("%s: error %v, want %s", c.name, err, c.err)
			}
		case err != nil:
			t.Errorf("%s: %v", c.name, err)
		case *got != c.want:
			t.Errorf("%s: %+v", c.name, *got)
		}
	}
}

// Every supported field type tag has a distinct name.
func TestTypeNames(t *testing.T) {
	seen := map[string]byte{}
	for _, tag := range []byte("tbBsuIilfdDSxATFV") {
		name := field.TypeName(tag)
		if other, ok := seen[name]; ok {
			t.Errorf("%c and %c are both called %s", tag, other, name)
		}
		seen[name] = tag
	}
}

// Queues declared without a type get the vhost's default type, unless they can only be classic.
func TestDefaultQueueType(t *testing.T) {
	b := openBroker(t)
	put := func(kind string) error {
		answer := make(chan error, 1)
		b.Metadata.CreateTenant(nil, "/", metadata.TenantInfo{QueueType: kind}, func(_ bool, err error) { answer <- err })
		return <-answer
	}
	p := open(t, server(t, b, nil))
	p.channel(1)
	p.queue(1, wire.QueueDeclare{Queue: []byte("before"), Durable: true})
	if err := put("heap"); err == nil {
		t.Error("a type that does not exist is taken")
	}
	if err := put("quorum"); err != nil {
		t.Fatal(err)
	}
	for _, m := range []wire.QueueDeclare{
		{Queue: []byte("durable"), Durable: true},
		{Queue: []byte("transient")},
		{Queue: []byte("exclusive"), Exclusive: true},
		{Queue: []byte("brief"), Durable: true, AutoDelete: true},
		{Queue: []byte("classic"), Durable: true, Arguments: field.Table(nil).AppendString("x-queue-type", "classic")},
		{Queue: []byte("before"), Durable: true},
	} {
		want := "classic"
		switch string(m.Queue) {
		case "durable":
			want = "quorum"
		case "before":
			want = "" // an existing queue keeps its type
		}
		p.queue(1, m)
		p.queue(1, m) // redeclare
		if got := b.Queue("/", string(m.Queue)).Definition().Arguments.Text("x-queue-type"); got != want {
			t.Errorf("%s is of type %q, want %q", m.Queue, got, want)
		}
	}
	p.send(1, &wire.QueueDeclare{Queue: []byte("p"), Durable: true, Arguments: field.Table(nil).AppendInt("x-max-priority", 3)})
	p.refused(1, refusal.PreconditionFailed, "PRECONDITION_FAILED - invalid arg 'x-max-priority' for queue 'p' in vhost '/' of queue type rabbit_quorum_queue")
}
