package ops

import (
	"cmp"
	"fmt"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/protocol/sqs"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// DeadLetterTargetSetting is the name of the queue setting that names a dead-letter queue.
const DeadLetterTargetSetting = targetName

// AlteredSettings returns the settings of a queue that its arguments and SQS attributes do not give it, in the form
// that Operator.ChangeQueue takes. The value "" undoes an argument. It checks no permissions, and does not block.
func AlteredSettings(b *broker.Broker, q *queues.Queue) map[string]string {
	d := q.Definition()
	if d == nil || d.IsStream() {
		return nil
	}
	own, declared := q.OwnSettings(), sqs.InitialSettings()
	if !own.Grouped && !own.Fair { // SQS has not created it
		spec, err := queueSpecOf(b, q.Tenant(), q.Name(), &route.Queue{Arguments: d.Arguments}) // not durable, so that no default type is added
		if err != nil {
			return nil
		}
		declared = spec.Settings
	}
	redrives := own.ReceiveLimit > 0 // the attribute RedrivePolicy holds that limit and the target
	own.ReceiveLimit = 0
	altered := map[string]string{}
	for i := range queueSettings {
		if row := &queueSettings[i]; row.get(&own) != row.get(&declared) && (!redrives || row.name != targetName) {
			altered[row.name] = row.get(&own)
		}
	}
	return altered
}

// withSettings validates settings for a queue, and returns its own settings before and after they are applied.
func withSettings(t *shard.Topic, settings map[string]string) (before, after queues.QueueSettings, err error) {
	switch {
	case t.Definition == nil:
		return before, after, Errorf(Conflict, "'%s' is a topic: give it queue settings with a policy", t.Name)
	case t.Definition.IsStream():
		return before, after, errStreamSettings
	}
	before = queues.DefaultQueueSettings()
	if s, err := shard.DeclaredSettings(t.Definition); err == nil {
		before = *s
	}
	before.ReceiveLimit = 0 // it would hide the delivery limit
	after = before
	if err := applySettings(&after, settings); err != nil {
		return before, after, err
	}
	return before, after, after.Check()
}

// CompareSettings returns nil if a queue has the given settings. If they are valid and it has others, the error wraps
// broker.ErrNotEquivalent.
func CompareSettings(t *shard.Topic, settings map[string]string) error {
	has, wanted, err := withSettings(t, settings)
	for i := range queueSettings {
		if row := &queueSettings[i]; err == nil && row.get(&has) != row.get(&wanted) {
			return fmt.Errorf("%w: its %s is %s", broker.ErrNotEquivalent, row.name, cmp.Or(row.get(&has), row.fallback))
		}
	}
	return err
}
