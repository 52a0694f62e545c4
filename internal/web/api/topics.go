package api

import (
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/topics"
)

func topicRoutes() []endpoint {
	return []endpoint{
		withResult("GET /v1/topics", "List topics", func(c *call) ([]apitypes.Topic, error) { return topics.For(c.ops).Topics(c.Context()) }).
			needs(listsVisible),
		withResult("GET /v1/topics/{name}", "Describe a topic", func(c *call) (apitypes.Topic, error) { return topics.For(c.ops).Topic(c.Context(), c.name()) }).
			needs("describe on the topic"),
		withBody("PUT /v1/topics/{name}", "Create a topic", func(c *call, t apitypes.NewTopic) error {
			return topics.For(c.ops).CreateTopic(c.Context(), c.name(), t)
		}).needs("create on the topic"),
		withBody("PATCH /v1/topics/{name}", "Change a topic's settings, or add partitions", func(c *call, change apitypes.TopicChange) error {
			return topics.For(c.ops).AlterTopic(c.Context(), c.name(), change)
		}).needs("alter on the topic for partitions, or alter-configs for settings"),
		plain("POST /v1/topics/{name}/purge", "Delete all records of a topic", func(c *call) error { return topics.For(c.ops).PurgeTopic(c.Context(), c.name()) }).
			needs("delete on the topic"),
		withBodyAndResult("POST /v1/topics/{name}/trim", "Delete the records before an offset", func(c *call, trim apitypes.TopicTrim) (apitypes.Count, error) {
			return countOf(topics.For(c.ops).TrimTopic(c.Context(), c.name(), trim))
		}).needs("delete on the topic"),
		plain("DELETE /v1/topics/{name}", "Delete a topic", deleting(func(c *call, permanent bool) (*apitypes.InTrash, error) {
			return topics.For(c.ops).DeleteTopic(c.Context(), c.name(), permanent)
		}), permanentParam()).trashing().needs("delete on the topic"),
	}
}
