package ops

import (
	"encoding/json"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// authorizeDeadLettering requires what AMQP requires to declare a queue with the settings s. A
// target that is a queue is reached through the default exchange.
func (o *Operator) authorizeDeadLettering(queue string, s *queues.QueueSettings) error {
	return o.require(metadata.DeadLetterNeeds(o.Tenant, queue, s))
}

// authorizeRedrivePolicy requires what SQS requires to set the attributes of a queue, if they
// include a redrive policy.
func (o *Operator) authorizeRedrivePolicy(queue string, attributes map[string]string) error {
	text := attributes[redrivePolicyName]
	if text == "" {
		return nil
	}
	var policy struct {
		Target string `json:"deadLetterTargetArn"`
	}
	err := json.Unmarshal([]byte(text), &policy)
	arn := strings.SplitN(policy.Target, ":", 6)
	if err != nil || len(arn) != 6 {
		return Errorf(Invalid, "%s must be a JSON object whose deadLetterTargetArn is the ARN of a queue", redrivePolicyName)
	}
	return o.require(access.Route(o.right(access.Consume, access.Topic, queue).Resource, o.right(access.Produce, access.Topic, arn[5])))
}
