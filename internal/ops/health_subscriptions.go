package ops

import (
	"fmt"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/sns"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/unroutable"
)

// subscriptionLosses returns a finding for each SNS subscription that drops its messages, once its topic has lost one.
// A topic whose subscriptions work again has a finding for LossWarningTime.
func (c *checkup) subscriptionLosses() (found []finding) {
	meta, topics := c.node.Broker().Metadata, c.node.Broker().SNS
	for vhost := range meta.Tenants() {
		for _, t := range topics.Topics(vhost) {
			counts := meta.Unroutable(vhost, t.Name)
			found = c.appendOvertaken(found, vhost, t, record.LogTime(counts.OvertakenAt))
			n := counts.Messages[unroutable.Undelivered] + counts.Messages[unroutable.Dropped] // AMQP counts as dropped what reaches no queue at all
			if n == 0 {
				continue
			}
			whole := c.Name == "" || c.Name == t.Name
			before, concerned := len(found), whole
			add := func(n int64, cause string) {
				found = append(found, finding{loss, n, fmt.Sprintf("the SNS topic %q in vhost %q has dropped %d (%s)", t.Name, vhost, n, cause)})
			}
			for _, s := range topics.Subscriptions(t) {
				concerned = concerned || c.Name == s.Queue
				if problem, lost := topics.SubscriptionProblem(&s); lost && (whole || c.Name == s.Queue) {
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

// appendOvertaken appends a finding if a FIFO topic's message has recently reached a queue out of order.
func (c *checkup) appendOvertaken(found []finding, vhost string, t *sns.Topic, at record.LogTime) []finding {
	named := func(s sns.Subscription) bool { return s.Queue == c.Name }
	if !c.recent(at) || c.Name != "" && c.Name != t.Name && !slices.ContainsFunc(c.node.Broker().SNS.Subscriptions(t), named) {
		return found
	}
	return append(found, finding{harm: loss, text: fmt.Sprintf("the queues of the SNS topic %q in vhost %q may differ in their order "+
		"(at %s a message arrived after a later one of its group; the log names the queue)",
		t.Name, vhost, timeOf(at).UTC().Format(time.RFC3339))})
}

// hasSNSTopic reports whether any vhost has an SNS topic with the checkup's name.
func (c *checkup) hasSNSTopic() bool {
	meta := c.node.Broker().Metadata
	for vhost := range meta.Tenants() {
		if c.node.Broker().SNS.Topic(vhost, c.Name) != nil {
			return true
		}
	}
	return false
}
