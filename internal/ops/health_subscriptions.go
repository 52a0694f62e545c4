package ops

import (
	"fmt"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/unroutable"
)

// subscriptionLosses returns a finding for each SNS subscription that drops its messages, once its topic has lost one.
// A topic whose subscriptions work again has a finding for LossWarningTime.
func (c *checkup) subscriptionLosses() (found []finding) {
	meta := c.node.Broker().Metadata
	for vhost := range meta.Tenants() {
		for _, t := range meta.SNSTopics(vhost) {
			counts := meta.Unroutable(vhost, t.Name)
			n := counts.Messages[unroutable.Undelivered] + counts.Messages[unroutable.Dropped] // AMQP counts as dropped what reaches no queue at all
			if n == 0 {
				continue
			}
			before, concerned := len(found), c.Name == ""
			add := func(n int64, cause string) {
				found = append(found, finding{loss, n, fmt.Sprintf("the SNS topic %q in vhost %q has dropped %d (%s)", t.Name, vhost, n, cause)})
			}
			for _, s := range meta.Subscriptions(t) {
				concerned = concerned || c.Name == s.Queue
				if problem, lost := meta.SubscriptionProblem(&s); lost && (c.Name == "" || c.Name == s.Queue) {
					add(n, fmt.Sprintf("in the subscription of %q, %s", s.Queue, problem))
				}
			}
			if concerned && len(found) == before && c.recent(record.LogTime(counts.UndeliveredAt)) {
				add(counts.Messages[unroutable.Undelivered], "while a subscription had no queue")
			}
		}
	}
	return found
}
