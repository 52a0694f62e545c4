package ops

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/protocol/aws"
	"github.com/polylog-mq/polylog/internal/protocol/sqs"
)

// An SQS queue keeps its attributes beside its settings, and package sqs derives the settings from
// them. A setting that has an attribute is therefore changed through the attribute.

const (
	redrivePolicyName = "RedrivePolicy"
	// defaultReceives is the delivery limit of an SQS queue that is given only a dead-letter target.
	defaultReceives = 10
)

// sqsSetting is the setting for an SQS attribute.
type sqsSetting struct {
	name, attribute, label, help string
	seconds                      bool // the attribute is a duration in seconds
}

var sqsSettings = []sqsSetting{
	{retentionName, "MessageRetentionPeriod", "Retention", "Older messages are deleted, even if they were never received. 1m to 336h.", true},
	{"visibility-timeout", "VisibilityTimeout", "Visibility timeout", "How long a received message stays in flight before it is delivered again. Up to 12h.", true},
	{"delay", "DelaySeconds", "Delivery delay", "How long a new message waits before it can be received. Up to 15m.", true},
	{"receive-wait", "ReceiveMessageWaitTimeSeconds", "Receive wait time", "How long a receive waits for messages. Up to 20s.", true},
	{"max-message-size", "MaximumMessageSize", "Max message size", "In bytes, 1024 to 1048576.", false},
	{"content-deduplication", "ContentBasedDeduplication", "Content-based deduplication", "Whether a message without a deduplication id is deduplicated by its body: true or false.", false},
	{"deduplication-scope", "DeduplicationScope", "Deduplication scope", "Where duplicates are looked for: queue or messageGroup.", false},
	{"throughput-limit", "FifoThroughputLimit", "FIFO throughput limit", "perQueue or perMessageGroupId.", false},
}

// format converts the attribute's value to the setting's.
func (row *sqsSetting) format(value string) string {
	if n, err := strconv.ParseInt(value, 10, 64); err == nil && row.seconds {
		return formatMillis(n * 1000)
	}
	return value
}

// parse converts the setting's value to the attribute's.
func (row *sqsSetting) parse(value string) (string, error) {
	if value == "" || !row.seconds {
		return cmp.Or(value, sqs.DefaultAttribute(row.attribute)), nil
	}
	var ms int64
	if !parseMillis(value, 0, &ms) || ms%1000 != 0 {
		return "", Errorf(Invalid, "%q is not a valid value for %s: give whole seconds, minutes or hours, such as 30s, 15m or 48h", value, row.name)
	}
	return strconv.FormatInt(ms/1000, 10), nil
}

func describeSQSSettings(d *sqs.Definition) (all []apitypes.QueueSetting) {
	attributes := d.Effective()
	for i := range sqsSettings {
		row := &sqsSettings[i]
		value, ok := attributes[row.attribute]
		if !ok {
			continue // only FIFO queues have it
		}
		s := apitypes.QueueSetting{
			Name:    row.name,
			Value:   row.format(value),
			Default: row.format(sqs.DefaultAttribute(row.attribute)),
			Source:  "queue",
			Label:   row.label,
			Help:    row.help,
		}
		if s.Value == s.Default {
			s.Source = "default"
		}
		all = append(all, s)
	}
	return all
}

// splitSettings separates the settings that are SQS attributes from the rest. The parameters d
// and bySQS are the results of sqs.DefinitionOf for the queue, and the parameter own holds the
// queue's current settings.
func (o *Operator) splitSettings(
	settings map[string]string, d *sqs.Definition, bySQS bool, own *queues.QueueSettings,
) (attributes, rest map[string]string, err error) {
	attributes, rest = map[string]string{}, map[string]string{}
	for name, value := range settings {
		i := slices.IndexFunc(sqsSettings, func(row sqsSetting) bool { return row.name == name })
		switch {
		case name != "" && 'A' <= name[0] && name[0] <= 'Z':
			attributes[name] = cmp.Or(value, sqs.DefaultAttribute(name))
		case bySQS && i >= 0:
			if attributes[sqsSettings[i].attribute], err = sqsSettings[i].parse(value); err != nil {
				return nil, nil, err
			}
		default:
			rest[name] = value
		}
	}
	_, hasLimit := rest[deliveryLimitName]
	_, hasTarget := rest[targetName]
	if (bySQS || own.ReceiveLimit > 0) && (hasLimit || hasTarget) {
		if _, both := attributes[redrivePolicyName]; both {
			return nil, nil, Errorf(Invalid, "set either %s, or %s and %s", redrivePolicyName, deliveryLimitName, targetName)
		}
		attributes[redrivePolicyName], err = o.redrivePolicy(rest, d, own)
		delete(rest, deliveryLimitName)
		delete(rest, targetName)
	}
	return attributes, rest, err
}

// redrivePolicy returns the attribute RedrivePolicy for a new delivery limit, dead-letter target or
// both. Emptying either one removes the policy. d may be nil.
func (o *Operator) redrivePolicy(settings map[string]string, d *sqs.Definition, own *queues.QueueSettings) (string, error) {
	limit, hasLimit := settings[deliveryLimitName]
	target, hasTarget := settings[targetName]
	if !hasTarget && own.DeadLetterExchange == "" {
		target = own.DeadLetterKey
	}
	var receives int64
	switch {
	case !parseLimit(limit, cmp.Or(int64(own.ReceiveLimit), defaultReceives), &receives):
		return "", Errorf(Invalid, "%q is not a valid value for %s", limit, deliveryLimitName)
	case limit != "" && target == "":
		return "", Errorf(Invalid, "the delivery limit of an SQS queue needs a dead-letter target: set %s first", targetName)
	case target == "", hasLimit && limit == "" && !hasTarget:
		return "", nil
	}
	previous := ""
	if d != nil {
		previous = d.Attributes[redrivePolicyName]
	}
	return sqs.RedrivePolicyTo(o.Tenant, target, receives, previous), nil
}

// declareSQS creates a queue as an SQS client would.
func (o *Operator) declareSQS(client shard.Client, name string, n *apitypes.NewQueue) (q *queues.Queue, created bool, err error) {
	switch {
	case len(n.Arguments) > 0 || n.AutoDelete:
		return nil, false, Errorf(Invalid, "an SQS queue has no AMQP arguments and is never deleted automatically: use settings")
	case n.Type == apitypes.TypeFIFO && !strings.HasSuffix(name, ".fifo"):
		return nil, false, Errorf(Invalid, "the name of a FIFO queue must end in .fifo")
	}
	q = o.broker.Queue(o.Tenant, name)
	var existing *sqs.Definition
	if q != nil {
		existing, _ = sqs.DefinitionOf(q)
	}
	attributes, rest, err := o.splitSettings(n.Settings, existing, true, new(queues.QueueSettings))
	if err != nil {
		return nil, false, err
	}
	if len(rest) > 0 {
		return nil, false, Errorf(Invalid, "%s is not a setting of a new SQS queue: create the queue without it, then see 'polylog queue alter'",
			slices.Min(slices.Collect(maps.Keys(rest))))
	}
	if err := o.authorizeRedrivePolicy(name, attributes); err != nil {
		return nil, false, err
	}
	created, err = (&sqs.Definition{Tenant: o.Tenant, Name: name, Attributes: attributes, Tags: n.Tags}).Declare(client, o.broker)
	if err != nil {
		return nil, false, fromSQS(err)
	}
	q = o.broker.Queue(o.Tenant, name)
	if q == nil {
		return nil, false, Errorf(NotFound, "queue '%s' was deleted meanwhile", name)
	}
	return q, created, nil
}

// fromSQS converts an error of package sqs to an error with an ErrorKind.
func fromSQS(err error) error {
	switch refusal, ok := errors.AsType[*aws.Error](err); {
	case !ok || refusal.Receiver:
		return err
	case refusal.Type == "QueueNameExists":
		return Errorf(Conflict, "%s", strings.TrimSuffix(refusal.Message, "."))
	default:
		return Errorf(Invalid, "%s", strings.TrimSuffix(refusal.Message, "."))
	}
}
