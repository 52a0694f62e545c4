package ops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/duration"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/protocol/sqs"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/lease"
)

// The settings that the code refers to.
const (
	deliveryLimitName = "delivery-limit"
	targetName        = "dead-letter-target"
	retentionName     = "retention"
)

// queueSetting reads and changes one field of a queue's settings, as text. "" stands for the
// default. queueSetting.set returns false for an invalid value.
type queueSetting struct {
	name, label, help, fallback string
	get                         func(*queues.QueueSettings) string
	set                         func(*queues.QueueSettings, string) bool
}

// queueSettings lists the settings that can be changed on an existing queue. See also sqsSettings.
var queueSettings = []queueSetting{
	{
		deliveryLimitName, "Delivery limit", "Failed deliveries before a message is dead-lettered. With a low limit, a short outage dead-letters messages.", "unlimited",
		func(s *queues.QueueSettings) string {
			return cmp.Or(formatLimit(int64(s.ReceiveLimit), 1), formatLimit(int64(s.DeliveryLimit), 0))
		},
		func(s *queues.QueueSettings, v string) bool { return parseLimit(v, -1, &s.DeliveryLimit) },
	},
	{
		targetName, "Dead-letter target", "The queue for rejected, expired and overflowing messages. Without one they are discarded.", "none",
		deadLetterTarget, setDeadLetterTarget,
	},
	{
		"message-ttl", "Message TTL", "Messages expire if they are not consumed in this time. For example 30s, 15m or 24h.", "unlimited",
		func(s *queues.QueueSettings) string { return formatMillis(s.MessageTTL) },
		func(s *queues.QueueSettings, v string) bool { return parseMillis(v, -1, &s.MessageTTL) },
	},
	{
		"max-length", "Max length", "Number of messages. Beyond it the oldest are dead-lettered, unless the queue rejects new ones.", "unlimited",
		func(s *queues.QueueSettings) string { return formatLimit(s.MaxLength, 0) },
		func(s *queues.QueueSettings, v string) bool { return parseLimit(v, -1, &s.MaxLength) },
	},
	{
		"retry-backoff", "Retry backoff", "Delay before a failed message is redelivered. It doubles with each attempt.", "none",
		func(s *queues.QueueSettings) string { return formatMillis(cmp.Or(s.Retry.First, -1)) },
		func(s *queues.QueueSettings, v string) bool {
			was := s.Retry.First
			ok := parseMillis(v, 0, &s.Retry.First)
			s.Retry.Factor = 2000
			if s.Retry.First != was {
				s.Retry.Cap = 0 // x-delayed-retry-max could keep the new delay from taking effect
			}
			return ok
		},
	},
	{
		"rate-limit", "Rate limit", "Maximum deliveries per second, to protect downstream services.", "unlimited",
		func(s *queues.QueueSettings) string { return formatLimit(int64(s.RateLimit), 1) },
		func(s *queues.QueueSettings, v string) bool { return parseLimit(v, 0, &s.RateLimit) },
	},
	{
		"max-in-flight", "Max in flight", "Maximum number of unacknowledged messages across all consumers.", "unlimited",
		func(s *queues.QueueSettings) string { return formatLimit(int64(s.InFlightLimit), 1) },
		func(s *queues.QueueSettings, v string) bool { return parseLimit(v, 0, &s.InFlightLimit) },
	},
	{
		retentionName, "Retention", "How long acknowledged messages are kept for replay.", "none",
		func(s *queues.QueueSettings) string {
			if s.Retention < 0 {
				return "unlimited"
			}
			return formatMillis(cmp.Or(s.Retention, -1))
		},
		func(s *queues.QueueSettings, v string) bool {
			s.Retention = -1
			return v == "unlimited" || parseMillis(v, 0, &s.Retention)
		},
	},
}

var errStreamSettings = Errorf(Invalid, "a stream has no queue settings: limit it with a policy that sets max-age or max-length-bytes")

// describeSettings returns the effective settings of a queue. Streams and topics have none.
func describeSettings(q *queues.Queue) (all []apitypes.QueueSetting) {
	effective, own := q.Settings(), q.OwnSettings()
	if effective == nil || q.Definition() == nil || q.IsStream() {
		return nil
	}
	d, bySQS := sqs.DefinitionOf(q)
	for i := range queueSettings {
		row := &queueSettings[i]
		if bySQS && row.name == retentionName {
			continue // SQS has a retention of its own
		}
		s := apitypes.QueueSetting{
			Name:    row.name,
			Value:   row.get(effective),
			Default: row.fallback,
			Source:  "queue",
			Label:   row.label,
			Help:    row.help,
		}
		switch {
		case s.Value != row.get(&own):
			s.Source = "policy"
		case s.Value == "":
			s.Source = "default"
		}
		if row.name == deliveryLimitName && (bySQS || own.ReceiveLimit > 0) {
			s.Help = "Receives before a message is dead-lettered, 1 to 1000 (maxReceiveCount). It needs a dead-letter target."
		}
		all = append(all, s)
	}
	if bySQS {
		all = append(all, describeSQSSettings(d)...)
	}
	return all
}

// ChangeQueue changes settings of a queue, as apitypes.QueueChange describes. The new values
// override the declared arguments, but clients keep declaring the queue with the original ones.
// If any value is invalid, nothing changes.
func (o *Operator) ChangeQueue(ctx context.Context, name string, settings map[string]string) (apitypes.Queue, error) {
	q, err := o.queue(access.Alter, name)
	switch {
	case err != nil:
		return apitypes.Queue{}, err
	case len(settings) == 0:
		return apitypes.Queue{}, Errorf(Invalid, "the request names no setting to change")
	case q.IsStream():
		return apitypes.Queue{}, errStreamSettings
	case q.Definition() == nil:
		return apitypes.Queue{}, Errorf(Conflict, "'%s' is a topic: give it queue settings with a policy", name)
	}
	d, bySQS := sqs.DefinitionOf(q)
	own := q.OwnSettings()
	attributes, rest, err := o.splitSettings(settings, d, bySQS, &own)
	if err == nil {
		err = o.changeSettings(name, &own, rest) // only to validate
	}
	if err == nil {
		err = o.authorizeRedrivePolicy(name, attributes)
	}
	if err == nil && len(attributes) > 0 {
		err = fromSQS((&sqs.Definition{Tenant: o.Tenant, Name: name, Attributes: attributes}).SetAttributes(shard.ClientOf(ctx), o.broker))
	}
	if err == nil && len(rest) > 0 {
		err = alterSettings(ctx, o.broker, shard.ClientOf(ctx), q, func(s *queues.QueueSettings) error { return o.changeSettings(name, s, rest) })
	}
	if err != nil {
		return apitypes.Queue{}, err
	}
	return o.describeQueue(ctx, q)
}

// changeSettings is applySettings for an existing queue. It also checks a new dead-letter target.
func (o *Operator) changeSettings(queue string, s *queues.QueueSettings, settings map[string]string) error {
	before := deadLetterTarget(s)
	if err := o.applySettings(s, settings); err != nil || deadLetterTarget(s) == before {
		return err
	}
	if deadLetterTarget(s) == queue {
		return Errorf(Invalid, "queue '%s' cannot be its own dead-letter target", queue)
	}
	return o.authorizeDeadLettering(queue, s)
}

// alterSettings applies a change to a queue's declared settings, and commits it.
func alterSettings(
	ctx context.Context,
	b *broker.Broker,
	client shard.Client,
	q *queues.Queue,
	change func(*queues.QueueSettings) error,
) error {
	for {
		attributes, s := q.Topic().ProtocolAttributes, q.OwnSettings()
		if err := change(&s); err != nil {
			return err
		}
		c := &metadata.QueueChange{Was: attributes, ProtocolAttributes: attributes, Settings: &s}
		if err := broker.AwaitContext(ctx, func(done func(error)) { b.AlterQueue(client, q, c, done) }); !errors.Is(err, broker.ErrChanged) {
			return err
		}
	}
}

// applySettings sets the named rows of queueSettings in s.
func applySettings(s *queues.QueueSettings, settings map[string]string) error {
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		i := slices.IndexFunc(queueSettings, func(row queueSetting) bool { return row.name == name })
		switch value := settings[name]; {
		case i < 0:
			return Errorf(Invalid, "this queue has no setting %q; 'polylog queue describe' lists the settings", name)
		case !queueSettings[i].set(s, value):
			return Errorf(Invalid, "%q is not a valid value for %s", value, name)
		}
	}
	return nil
}

// applySettings is like the function applySettings, and also refuses a dead-letter queue that does not exist.
func (o *Operator) applySettings(s *queues.QueueSettings, settings map[string]string) error {
	if err := applySettings(s, settings); err != nil {
		return err
	}
	target := settings[targetName]
	if target != "" && s.DeadLetterExchange == "" && !s.KeepKeys && len(o.broker.QueuesOf(o.Tenant, target)) == 0 {
		return Errorf(NotFound, "no queue '%s' in vhost '%s'", target, o.Tenant)
	}
	return nil
}

// hasSettings returns a Conflict unless an existing queue has the given settings.
func (o *Operator) hasSettings(q *queues.Queue, settings map[string]string) error {
	has, wanted := q.OwnSettings(), q.OwnSettings()
	if err := o.applySettings(&wanted, settings); err != nil {
		return err
	}
	for i := range queueSettings {
		if row := &queueSettings[i]; row.get(&has) != row.get(&wanted) {
			return Errorf(Conflict, "queue '%s' exists with another %s; 'polylog queue alter' changes it", q.Name(), row.name)
		}
	}
	return nil
}

// formatLimit formats n. It returns "" if n < least, or if n is the value that means "no limit".
func formatLimit(n, least int64) string {
	if n < least || n == math.MaxInt32 {
		return ""
	}
	return strconv.FormatInt(n, 10)
}

// parseLimit parses a number that is not negative. For an empty text it stores the value of the
// parameter none.
func parseLimit[N int32 | int64](text string, none N, into *N) bool {
	*into = none
	if text == "" {
		return true
	}
	n, err := strconv.ParseInt(text, 10, 64)
	*into = N(n)
	return err == nil && n >= 0 && int64(*into) == n
}

// parseMillis parses a duration, or a number of seconds, into ms. For an empty text it stores
// the value of the parameter none.
func parseMillis(text string, none int64, into *int64) bool {
	*into = none
	if text == "" {
		return true
	}
	d, err := duration.Parse(text)
	if err != nil {
		d, err = duration.Parse(text + "s")
	}
	*into = d.Milliseconds()
	return err == nil && d >= 0 && *into <= lease.MaxTime
}

// setDeadLetterTarget sets the dead-letter target to a queue. An unchanged value keeps the current
// target, which may be an exchange.
func setDeadLetterTarget(s *queues.QueueSettings, v string) bool {
	if v == deadLetterTarget(s) {
		return true
	}
	s.DeadLetter, s.KeepKeys, s.DeadLetterExchange, s.DeadLetterKey = v != "", false, "", v
	return len(v) <= math.MaxUint8
}

// formatMillis formats ms as a duration, or returns "" if ms is negative.
func formatMillis(ms int64) string {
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

// deadLetterTarget says where the dead letters of a queue go.
func deadLetterTarget(s *queues.QueueSettings) string {
	switch {
	case !s.DeadLetter:
		return ""
	case s.DeadLetterExchange == "" && !s.KeepKeys:
		return s.DeadLetterKey
	case s.KeepKeys:
		return fmt.Sprintf("exchange %s", s.DeadLetterExchange)
	}
	return fmt.Sprintf("exchange %s, key %s", s.DeadLetterExchange, s.DeadLetterKey)
}

// SettingWarnings explains those settings and policies of a queue or stream that have no effect. A
// plain topic's settings need a permission of their own.
func (o *Operator) SettingWarnings(ctx context.Context, t *shard.Topic) ([]string, error) {
	switch {
	case t.Definition != nil:
		return broker.AwaitValueContext(ctx, func(done func([]string, error)) {
			o.broker.Metadata.QueueWarnings(t, func(warnings []string) { done(warnings, nil) })
		})
	case o.MaySeeSettings(access.Topic, t.Name):
		return o.broker.Metadata.SettingWarnings(t), nil
	}
	return nil, nil
}
