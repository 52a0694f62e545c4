package api

import (
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/routing"
)

func snsRoutes() []endpoint {
	which := textParam("subscription", "The subscription's id, or the name of its queue.")
	return []endpoint{
		withResult("GET /v1/sns-topics", "List SNS topics", func(c *call) ([]apitypes.SNSTopic, error) { return routing.For(c.ops).SNSTopics(), nil }).
			needs(listsVisible),
		withResult("GET /v1/sns-topics/{name}", "Describe an SNS topic with its subscriptions", func(c *call) (apitypes.SNSTopic, error) {
			return routing.For(c.ops).SNSTopic(c.name())
		}).needs("describe on the SNS topic"),
		withBody("PUT /v1/sns-topics/{name}", "Create an SNS topic", func(c *call, n apitypes.NewSNSTopic) error {
			created, err := routing.For(c.ops).CreateSNSTopic(c.Context(), c.name(), n)
			c.existed = err == nil && !created
			return err
		}).needs("create on the SNS topic"),
		withBody("PATCH /v1/sns-topics/{name}", "Change an SNS topic's attributes and tags", func(c *call, change apitypes.SNSTopicChange) error {
			return routing.For(c.ops).AlterSNSTopic(c.Context(), c.name(), change)
		}).needs("alter on the SNS topic"),
		plain("DELETE /v1/sns-topics/{name}", "Delete an SNS topic with its subscriptions", func(c *call) error {
			return routing.For(c.ops).DeleteSNSTopic(c.Context(), c.name())
		}).needs("delete on the SNS topic"),
		withBodyAndResult("POST /v1/sns-topics/{name}/subscriptions", "Subscribe a queue", func(c *call, n apitypes.NewSubscription) (apitypes.Subscription, error) {
			c.concernsSubscription(n.Queue)
			return routing.For(c.ops).Subscribe(c.Context(), c.name(), n)
		}).needs("read on the SNS topic and write on the queue"),
		withBody("PATCH /v1/sns-topics/{name}/subscriptions", "Change a subscription", func(c *call, change apitypes.SubscriptionChange) error {
			return routing.For(c.ops).AlterSubscription(c.Context(), c.name(), c.subscription(), change)
		}, which).needs("read on the SNS topic and write on the queue"),
		plain("DELETE /v1/sns-topics/{name}/subscriptions", "Delete a subscription", func(c *call) error {
			return routing.For(c.ops).Unsubscribe(c.Context(), c.name(), c.subscription())
		}, which).needs("read on the SNS topic and write on the queue"),
	}
}

// subscription returns the id or queue that the query names, and records it for the audit log.
func (c *call) subscription() string {
	which := c.URL.Query().Get("subscription")
	c.concernsSubscription(which)
	return which
}

func (c *call) concernsSubscription(which string) {
	c.concerns("subscription '%s' of SNS topic '%s'", which, c.name())
}
