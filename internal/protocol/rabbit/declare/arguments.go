package declare

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/refusal"
	"github.com/polylog-mq/polylog/internal/state/lease"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// argument is a row of the table of queue arguments.
type argument struct {
	name string
	// The fields values and means hold the allowed values and the meaning, for the generated
	// documentation. values starts with "string" if any text is allowed; AppendTextArgument relies on that.
	values, means string
	// apply validates the value and stores it in the settings.
	apply func(d *declaration, v field.Value) error
}

// declaration is the parsed arguments of a queue declaration.
type declaration struct {
	queues.QueueSettings
	quorum bool
	keySet bool
	// tooLong is set if a stream's segment size exceeds the maximum.
	tooLong bool
}

// arguments lists the supported queue arguments. As in RabbitMQ, any other argument is stored
// but neither compared nor interpreted. Those of shard.DelayedRetry are not listed, because they are
// never refused.
var arguments = []argument{
	{
		"x-message-ttl", "integer, 0 to 10 years in ms", "older messages expire when they reach the head",
		integer(0, lease.MaxTime, func(d *declaration, n int64) { d.MessageTTL = n }),
	},
	{
		"x-expires", "integer, 1 to 10 years in ms", "the queue is deleted after being idle that long",
		integer(1, lease.MaxTime, func(d *declaration, n int64) { d.Expires = n }),
	},
	{
		"x-max-length", "integer, not negative", "limit of ready messages",
		integer(0, math.MaxInt64, func(d *declaration, n int64) { d.MaxLength = n }),
	},
	{
		"x-max-length-bytes", "integer, not negative", "limit of the total body size of ready messages",
		integer(0, math.MaxInt64, func(d *declaration, n int64) { d.MaxBytes = n }),
	},
	{
		"x-overflow", "`drop-head`, `reject-publish`, `reject-publish-dlx`", "what happens beyond a limit",
		oneOf("", map[string]func(*declaration){
			"drop-head":          func(d *declaration) { d.Overflow = queues.DropHead },
			"reject-publish":     func(d *declaration) { d.Overflow = queues.RejectPublish },
			"reject-publish-dlx": func(d *declaration) { d.Overflow = queues.RejectPublishDeadLetter },
		}),
	},
	{
		"x-dead-letter-exchange", "string", "the exchange for dead letters",
		text(func(d *declaration, s string) { d.DeadLetter, d.DeadLetterExchange = true, s }),
	},
	{
		"x-dead-letter-routing-key", "string, with an exchange", "the routing key for dead letters; by default the original key",
		text(func(d *declaration, s string) { d.keySet, d.DeadLetterKey = true, s }),
	},
	{
		"x-dead-letter-strategy",
		"`at-most-once`, `at-least-once`",
		"a dead letter without a target is dropped, or waits in this queue until it has one",
		oneOf("dead letter strategy", map[string]func(*declaration){"at-most-once": nil, "at-least-once": nil}),
	},
	{
		"x-max-priority", "integer, 0 to 255", "number of priority levels above 0",
		integer(0, math.MaxUint8, func(d *declaration, n int64) { d.MaxPriority = uint8(n) }),
	},
	{
		"x-single-active-consumer", "boolean", "one consumer at a time is served",
		boolean(func(d *declaration, on bool) { d.SingleActive = on }),
	},
	{
		"x-delivery-limit", "integer", "a message is dead-lettered after that many returns; negative: never",
		integer(math.MinInt64, math.MaxInt32, func(d *declaration, n int64) { d.DeliveryLimit = int32(max(n, -1)) }),
	},
	{
		"x-consumer-timeout", "integer, 0 to 10 years in ms", "how long a delivery may stay unacknowledged; default `amqp.consumer-timeout`; 0: no limit",
		integer(0, lease.MaxTime, func(d *declaration, n int64) { d.ConsumerTimeout = lease.Timeout(n) }),
	},
	{
		"x-queue-type", "`classic`, `quorum`, `stream`", "`quorum`: returns are counted, in `x-delivery-count`. `stream`: a log that is only read. All of them are replicated logs. The default is the vhost's",
		oneOf("queue type", map[string]func(*declaration){"classic": nil, "quorum": func(d *declaration) { d.quorum = true }, Stream: nil}),
	},
	{
		"x-max-age", "number and unit: `Y`, `M`, `D`, `h`, `m`, `s`", "for streams: how long messages are kept",
		func(_ *declaration, v field.Value) error {
			s, ok := v.Str()
			if !ok {
				return fmt.Errorf("{unacceptable_type,%s}", field.TypeName(v.Tag))
			}
			_, ok = route.ParseAge(string(s))
			if !ok {
				return errorText("invalid_max_age")
			}
			return nil
		},
	},
	{
		"x-stream-max-segment-size-bytes",
		"integer, 0 to 3,000,000,000",
		"for streams: retention removes whole segments; the value is clamped to between 1 MiB and 2 GiB",
		integer(0, math.MaxInt64, func(d *declaration, n int64) { d.tooLong = n > maxStreamSegment }),
	},
	{
		"x-stream-filter-size-bytes", "integer, 16 to 255", "ignored: filters are exact",
		integer(16, math.MaxUint8, nil),
	},
	{
		"x-initial-cluster-size", "integer, at least 1", "ignored: the number of replicas is the cluster's",
		integer(1, math.MaxInt64, nil),
	},
	{
		"x-queue-mode", "`default`, `lazy`", "ignored: messages are on the disk in any case",
		oneOf("queue mode", map[string]func(*declaration){"default": nil, "lazy": nil}),
	},
	{
		"x-queue-version", "1 or 2", "ignored: there is only one storage format",
		func(_ *declaration, v field.Value) error {
			if n, ok := v.Int(); ok && n != 1 && n != 2 {
				return fmt.Errorf("\"unsupported queue version '%d'\"", n)
			}
			return nil
		},
	},
	{
		"x-queue-master-locator", "string", "ignored: the cluster chooses placement",
		text(nil),
	},
	{
		"x-queue-leader-locator", "`client-local`, `balanced` or one of their older names", "ignored, as above",
		func(_ *declaration, v field.Value) error {
			if s, ok := v.Str(); ok && !slices.Contains(leaderLocators[:], string(s)) {
				return errorText("invalid_queue_locator_arg")
			}
			return text(nil)(nil, v)
		},
	},
	{
		"x-quorum-initial-group-size", "integer, at least 1", "ignored: the number of replicas is the cluster's",
		integer(1, math.MaxInt32, nil),
	},
}

// AppendTextArgument appends an argument of a protocol that has only strings, with the type that its
// row names. It skips unknown names. An invalid value stays a string, which the declaration refuses.
func AppendTextArgument(args field.Table, name, value string) field.Table {
	i := slices.IndexFunc(arguments, func(a argument) bool { return a.name == name })
	if i < 0 && (!strings.HasPrefix(name, shard.DelayedRetryArguments) || len(name) > field.MaxName) {
		return args
	}
	if i >= 0 && strings.HasPrefix(arguments[i].values, "string") {
		return args.AppendString(name, value)
	}
	if n, err := strconv.ParseInt(value, 10, 64); err == nil {
		return args.AppendInt(name, n)
	}
	if on, err := strconv.ParseBool(value); err == nil {
		return args.AppendBool(name, on)
	}
	return args.AppendString(name, value)
}

// leaderLocators are the valid values of x-queue-leader-locator.
var leaderLocators = [...]string{"client-local", "balanced", "random", "least-leaders"}

// The types of queues, in x-queue-type.
const (
	Classic = "classic"
	Quorum  = "quorum"
	Stream  = "stream"
)

// invalidArguments are the arguments that RabbitMQ refuses, by type of queue. A classic queue
// may have x-queue-leader-locator since RabbitMQ 4.0.
var invalidArguments = map[string][]string{
	Classic: {"x-max-age", "x-stream-max-segment-size-bytes", "x-stream-filter-size-bytes", "x-initial-cluster-size"},
	Quorum: {
		"x-max-priority", "x-queue-mode", "x-queue-version", "x-queue-master-locator",
		"x-max-age", "x-stream-max-segment-size-bytes", "x-stream-filter-size-bytes", "x-initial-cluster-size",
	},
	Stream: {
		"x-message-ttl", "x-expires", "x-max-length", "x-max-priority", "x-overflow", "x-dead-letter-exchange", "x-dead-letter-routing-key",
		"x-dead-letter-strategy", "x-single-active-consumer", "x-delivery-limit", "x-queue-mode", "x-queue-version", "x-queue-master-locator",
		"x-quorum-initial-group-size", "x-max-in-memory-length", "x-max-in-memory-bytes",
	},
}

// settingsOf converts a queue's arguments to settings. The last parameter names the queue in
// errors, which use RabbitMQ's wording.
func settingsOf(args field.Table, where string) (*queues.QueueSettings, error) {
	d := declaration{QueueSettings: queues.DefaultQueueSettings()}
	kind := QueueType(args)
	for name, v := range args.All() {
		if slices.Contains(invalidArguments[kind], string(name)) {
			return nil, refusal.New(refusal.PreconditionFailed, "invalid arg '%s' for %s of queue type rabbit_%s_queue", name, where, kind)
		}
		for i := range arguments {
			a := &arguments[i]
			if a.name != string(name) {
				continue
			}
			if err := a.apply(&d, v); err != nil {
				return nil, refusal.New(refusal.PreconditionFailed, "invalid arg '%s' for %s: %v", name, where, err)
			}
		}
	}
	switch {
	case d.keySet && !d.DeadLetter:
		return nil, refusal.New(refusal.PreconditionFailed,
			"invalid arg 'x-dead-letter-routing-key' for %s: routing_key_but_no_dlx_defined", where)
	case d.tooLong:
		return nil, refusal.New(refusal.PreconditionFailed, "Exceeded max value for x-stream-max-segment-size-bytes")
	case d.quorum && d.DeliveryLimit < 0: // no limit, but x-delivery-count is reported
		d.DeliveryLimit = lease.CountOnly
	}
	d.KeepKeys = d.DeadLetter && !d.keySet
	if kind != Stream {
		d.Retry, _ = shard.DelayedRetry(route.Table(args), shard.DelayedRetryArguments) // package ignored reports unusable ones
	}
	return &d.QueueSettings, nil
}

// QueueType returns the type of queue that the arguments ask for.
func QueueType(args field.Table) string {
	v, _ := args.Get("x-queue-type")
	switch t := string(v.Raw); {
	case v.Tag == field.TagString && (t == Quorum || t == Stream):
		return t
	}
	return Classic
}

// errorText is an error in RabbitMQ's words.
type errorText string

// Error returns the text.
func (e errorText) Error() string { return string(e) }

// integer returns an apply function for an integer in a range.
func integer(low, high int64, set func(*declaration, int64)) func(*declaration, field.Value) error {
	return func(d *declaration, v field.Value) error {
		n, ok := v.Int()
		switch {
		case !ok:
			return fmt.Errorf("\"expected integer, got %s\"", field.TypeName(v.Tag))
		case n < low && n < 0:
			return fmt.Errorf("{value_negative,%d}", n)
		case n < low:
			return fmt.Errorf("{value_zero,%d}", n)
		case n > high && high == lease.MaxTime:
			return fmt.Errorf("{value_too_large,%d}", n)
		case n > high:
			return fmt.Errorf("{max_value_exceeded,%d}", n)
		}
		if set != nil {
			set(d, n)
		}
		return nil
	}
}

// text returns an apply function for a string.
func text(set func(*declaration, string)) func(*declaration, field.Value) error {
	return func(d *declaration, v field.Value) error {
		s, ok := v.Str()
		switch {
		case !ok:
			return fmt.Errorf("{unacceptable_type,%s}", field.TypeName(v.Tag))
		case len(s) > field.MaxName:
			return fmt.Errorf("{too_long,%d}", len(s))
		}
		if set != nil {
			set(d, string(s))
		}
		return nil
	}
}

// oneOf returns an apply function for an enumerated string. The first parameter names the
// argument in errors; "" selects RabbitMQ's special message for x-overflow.
func oneOf(what string, values map[string]func(*declaration)) func(*declaration, field.Value) error {
	return func(d *declaration, v field.Value) error {
		s, ok := v.Str()
		if !ok {
			return fmt.Errorf("{unacceptable_type,%s}", field.TypeName(v.Tag))
		}
		set, ok := values[string(s)]
		switch {
		case !ok && what == "":
			return errorText("invalid_overflow")
		case !ok:
			return fmt.Errorf("\"unsupported %s '%s'\"", what, s)
		}
		if set != nil {
			set(d)
		}
		return nil
	}
}

// boolean returns an apply function for a boolean.
func boolean(set func(*declaration, bool)) func(*declaration, field.Value) error {
	return func(d *declaration, v field.Value) error {
		b, ok := v.Bool()
		if !ok {
			return fmt.Errorf("{unacceptable_type,%s}", field.TypeName(v.Tag))
		}
		set(d, b)
		return nil
	}
}
