package sns

import (
	"maps"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker/sqsmessage"
	"github.com/polylog-mq/polylog/internal/protocol/aws"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// This file finds the requests that are accepted with a warning, unless the server is strict.

func (r *request) tolerate(problem string, refusal *aws.Error) error {
	return r.Tolerate("sns", problem, refusal)
}

// tolerateTopic handles the attributes that promise a protection which the server lacks.
func (r *request) tolerateTopic(attributes map[string]string) error {
	problems := map[string]string{"Policy": aws.NoPolicies, "KmsMasterKeyId": aws.NoEncryption}
	for _, name := range slices.Sorted(maps.Keys(problems)) {
		if attributes[name] == "" {
			continue
		}
		if err := r.tolerate(problems[name], invalid("%s", name)); err != nil {
			return err
		}
	}
	return nil
}

// tolerateRedrive handles the RedrivePolicy of a subscription to the request's topic, which may be "". As at Amazon,
// only a FIFO queue needs a FIFO dead-letter queue.
func (r *request) tolerateRedrive(queue, policy string) error {
	if policy == "" || strings.Join(strings.Fields(policy), "") == "{}" {
		return nil
	}
	switch _, target, ok := sqsmessage.ParseRedriveTarget(policy); {
	case !ok:
		return r.tolerate("Amazon refuses a redrive target that is not the ARN of a queue",
			invalid("%s: deadLetterTargetArn is an invalid arn", route.RedrivePolicy))
	case strings.HasSuffix(queue, ".fifo") && !strings.HasSuffix(target, ".fifo"):
		return r.tolerate("Amazon refuses a standard dead-letter queue for a FIFO subscription",
			invalid("%s: must use a FIFO queue as DLQ for a FIFO Subscription to a FIFO Topic.", route.RedrivePolicy))
	}
	return nil
}

func (r *request) tolerateSubject(m *message) error {
	if m.Subject == nil || len(m.Subject) > 0 {
		return nil
	}
	return r.tolerate("Amazon refuses an empty subject", invalid("Subject"))
}

// tolerateEntry handles a batch entry that would fail alone, but for which Amazon refuses the whole batch.
func (r *request) tolerateEntry(m *message, attributes []sqsmessage.Attribute) error {
	for i := range attributes {
		if err := attributes[i].Check(); err != nil {
			return r.tolerate("Amazon refuses a whole PublishBatch if one entry has an empty or invalid attribute", errValue.Say("%s", err))
		}
	}
	return r.tolerateSubject(m)
}
