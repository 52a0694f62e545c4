package console

import (
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/state/lease"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// setting is a queue setting as the console shows it.
type setting struct {
	Name, Label, Help string
	Value             string
	// Default is set if the value is the default, and ByPolicy if a policy sets it.
	Default, ByPolicy bool
	Words             string // describes the default
}

// knob reads and changes one queue setting. knob.set returns false for an invalid value.
type knob struct {
	name, label, help, none string
	get                     func(*queues.QueueSettings) string
	set                     func(*queues.QueueSettings, string) bool
}

// knobs lists the settings that can be changed on an existing queue.
var knobs = []knob{
	{
		"limit", "Delivery limit", "Failed deliveries before a message is dead-lettered. With a low limit, a short outage dead-letters messages.", "unlimited",
		func(s *queues.QueueSettings) string { return positive(int64(s.DeliveryLimit), 0) },
		func(s *queues.QueueSettings, v string) bool { return whole32(v, -1, &s.DeliveryLimit) },
	},
	{
		"dead", "Dead-letter target", "The queue for rejected, expired and overflowing messages. Without one they are discarded.", "none",
		deadTargetName, setDeadTarget,
	},
	{
		"ttl", "Message TTL", "Messages expire if they are not consumed in this time. For example 30s, 15m or 24h.", "unlimited",
		func(s *queues.QueueSettings) string { return lasting(s.MessageTTL) },
		func(s *queues.QueueSettings, v string) bool { return time1(v, -1, &s.MessageTTL) },
	},
	{
		"length", "Max length", "Number of messages. Beyond it the oldest are dead-lettered, unless the queue rejects new ones.", "unlimited",
		func(s *queues.QueueSettings) string { return positive(s.MaxLength, 0) },
		func(s *queues.QueueSettings, v string) bool { return whole64(v, -1, &s.MaxLength) },
	},
	{
		"retry", "Retry backoff", "Delay before a failed message is redelivered. It doubles with each attempt.", "none",
		func(s *queues.QueueSettings) string { return lasting(positiveOr(s.Retry.First)) },
		func(s *queues.QueueSettings, v string) bool {
			s.Retry.Factor = 2000
			return time1(v, 0, &s.Retry.First)
		},
	},
	{
		"rate", "Rate limit", "Maximum deliveries per second, to protect downstream services.", "unlimited",
		func(s *queues.QueueSettings) string { return positive(int64(s.RateLimit), 1) },
		func(s *queues.QueueSettings, v string) bool { return whole32(v, 0, &s.RateLimit) },
	},
	{
		"flight", "Max in flight", "Maximum number of unacknowledged messages across all consumers.", "unlimited",
		func(s *queues.QueueSettings) string { return positive(int64(s.InFlightLimit), 1) },
		func(s *queues.QueueSettings, v string) bool { return whole32(v, 0, &s.InFlightLimit) },
	},
	{
		"retention", "Retention", "How long acknowledged messages are kept for replay.", "none",
		func(s *queues.QueueSettings) string { return lasting(positiveOr(s.Retention)) },
		func(s *queues.QueueSettings, v string) bool { return time1(v, 0, &s.Retention) },
	},
}

// positive formats n. It returns "" if n < least, or if n is the value that means "no limit".
func positive(n, least int64) string {
	if n < least || n == math.MaxInt32 {
		return ""
	}
	return strconv.FormatInt(n, 10)
}

func positiveOr(ms int64) int64 {
	if ms <= 0 {
		return -1
	}
	return ms
}

// lasting formats ms as a duration, or returns "" if ms is negative.
func lasting(ms int64) string {
	if ms < 0 {
		return ""
	}
	text := (time.Duration(ms) * time.Millisecond).String()
	if short, ok := strings.CutSuffix(text, "m0s"); ok {
		text = short + "m"
	}
	if short, ok := strings.CutSuffix(text, "h0m"); ok {
		text = short + "h"
	}
	return text
}

func whole64(v string, none int64, into *int64) bool {
	if *into = none; v == "" {
		return true
	}
	n, err := strconv.ParseInt(v, 10, 64)
	*into = n
	return err == nil && n >= 0
}

func whole32(v string, none int64, into *int32) bool {
	var n int64
	ok := whole64(v, none, &n) && n <= math.MaxInt32
	*into = int32(n)
	return ok
}

func time1(v string, none int64, into *int64) bool {
	if *into = none; v == "" {
		return true
	}
	d, err := time.ParseDuration(v)
	if err != nil {
		return whole64(v+"000", none, into) // a number without a unit means seconds
	}
	*into = d.Milliseconds()
	return d >= 0 && *into <= lease.MaxTime
}

// setDeadTarget sets the dead-letter target to a queue. An unchanged value keeps the current
// target, which may be an exchange.
func setDeadTarget(s *queues.QueueSettings, v string) bool {
	if v == deadTargetName(s) {
		return true
	}
	s.DeadLetter, s.KeepKeys, s.DeadLetterExchange, s.DeadLetterKey = v != "", false, "", v
	return len(v) <= math.MaxUint8 && !strings.HasPrefix(v, "exchange ")
}

// settingsOf lists the effective settings s. The parameter own holds the queue's settings
// before policies are applied.
func settingsOf(s *queues.QueueSettings, own queues.QueueSettings) (all []setting) {
	fresh := queues.DefaultQueueSettings()
	for _, k := range knobs {
		v := k.get(s)
		all = append(all, setting{k.name, k.label, k.help, v, v == k.get(&fresh), v != k.get(&own), k.none})
	}
	return all
}

// alter changes a queue setting. The new value overrides the declared argument, but clients
// keep declaring the queue with the original arguments.
func alter(q *request) (*view, error) {
	x, err := q.theQueue()
	if err != nil {
		return nil, err
	}
	for _, k := range knobs {
		if k.name != q.FormValue("setting") {
			continue
		}
		s := x.OwnSettings()
		if value := strings.TrimSpace(q.FormValue("value")); !k.set(&s, value) {
			return nil, wrong("%q is not a valid value for “%s”", value, strings.ToLower(k.label))
		}
		if target := q.b.QueuesOf(q.vhost, s.DeadLetterKey); k.name == "dead" && s.DeadLetter && s.DeadLetterExchange == "" && !s.KeepKeys && len(target) == 0 {
			return nil, missing("queue", s.DeadLetterKey)
		}
		c := &metadata.QueueChange{Was: x.Topic().ProtocolAttributes, ProtocolAttributes: x.Topic().ProtocolAttributes, Settings: &s}
		if err := wait(q, func(done func(error)) { q.b.AlterQueue(x, c, done) }); err != nil {
			return nil, err
		}
		return q.done("queue", []string{"name", x.Name()}, "“%s” was changed.", k.label)
	}
	return nil, wrong("there is no setting %q", q.FormValue("setting"))
}

// argumentsOf encodes a new queue's settings as AMQP queue arguments.
func argumentsOf(s *queues.QueueSettings) route.Table {
	var t wire.Table
	if s.DeadLetter {
		t = t.AppendString("x-dead-letter-exchange", "").AppendString("x-dead-letter-routing-key", s.DeadLetterKey)
	}
	if s.DeliveryLimit >= 0 {
		t = t.AppendInt("x-delivery-limit", int64(s.DeliveryLimit))
	}
	return route.Table(t)
}
