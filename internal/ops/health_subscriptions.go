package ops

import (
	"fmt"

	"github.com/polylog-mq/polylog/internal/state/unroutable"
)

// subscriptionLosses returns a finding for each SNS subscription that drops its messages, once its topic has lost one.
func (c *checkup) subscriptionLosses() (found []finding) {
	meta := c.node.Broker().Metadata
	for vhost := range meta.Tenants() {
		for _, t := range meta.SNSTopics(vhost) {
			counts := meta.Unroutable(vhost, t.Name).Messages
			n := counts[unroutable.Undelivered] + counts[unroutable.Dropped] // AMQP counts as dropped what reaches no queue at all
			if n == 0 {
				continue
			}
			for _, s := range meta.Subscriptions(t) {
				if problem, lost := meta.SubscriptionProblem(&s); lost && (c.Name == "" || c.Name == s.Queue) {
					found = append(found, finding{loss, n, fmt.Sprintf(
						"the SNS topic %q in vhost %q has dropped %d (in the subscription of %q, %s)", t.Name, vhost, n, s.Queue, problem)})
				}
			}
		}
	}
	return found
}
