package declare

import (
	"fmt"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/state/lease"
	"github.com/polylog-mq/polylog/internal/testkit/script"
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

// The manual lists the arguments. Run with -rewrite to update it.
func TestArgumentsDocumented(t *testing.T) {
	script.Section(t, "../../../../docs/reference/amqp.md", "generated from internal/protocol/rabbit/declare/arguments.go", argumentTable())
}

func argumentTable() string {
	var b strings.Builder
	b.WriteString("\n| Argument | Values | Meaning |\n|---|---|---|\n")
	for _, a := range arguments {
		fmt.Fprintf(&b, "| `%s` | %s | %s |\n", a.name, a.values, a.means)
	}
	return b.String() + "\n"
}
