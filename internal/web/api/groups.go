package api

import (
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/groups"
)

func groupRoutes() []endpoint {
	const (
		readsGroup          = "read on a Kafka group, or on the stream of a Redis group"
		readsGroupAndTopics = "read on a Kafka group and its topics, or on the stream of a Redis group"
	)
	stream := textParam("stream", "The stream of a Redis group. Omit it for a Kafka consumer group or share group.")
	return []endpoint{
		withResult("GET /v1/groups", "List groups of all kinds, with their lag", func(c *call) ([]apitypes.Group, error) { return groups.For(c.ops).Groups(c.Context()) }).
			needs(listsVisible),
		withResult("GET /v1/groups/{name}", "Describe a group", describeGroup, stream).needs(readsGroup),
		withBody("PUT /v1/groups/{name}", "Create a Kafka consumer group or a Redis group", func(c *call, g apitypes.NewGroup) error {
			return groups.For(c.ops).CreateGroup(c.Context(), c.group(), g)
		}, stream).needs(readsGroupAndTopics),
		withBody("PATCH /v1/groups/{name}", "Change the settings of a Kafka group", func(c *call, change apitypes.ConfigChange) error {
			return groups.For(c.ops).AlterGroup(c.Context(), c.group(), change)
		}),
		plain("DELETE /v1/groups/{name}", "Delete a group", func(c *call) error { return groups.For(c.ops).DeleteGroup(c.Context(), c.group()) }, stream).
			needs("read and delete on a Kafka group, or read on the stream of a Redis group"),
		plain("DELETE /v1/groups/{name}/offsets", "Delete a Kafka group's offsets for one topic", func(c *call) error {
			return groups.For(c.ops).DeleteGroupOffsets(c.Context(), c.name(), c.URL.Query().Get("topic"))
		}, textParam("topic", "The topic. Required.")).needs("read and delete on the group, and read on the topic"),
		withBodyAndResult("POST /v1/groups/{name}/seek", "Move a group's offsets", func(c *call, seek apitypes.Seek) ([]apitypes.Move, error) {
			return groups.For(c.ops).SeekGroup(c.Context(), c.group(), seek)
		}, stream).needs(readsGroupAndTopics),
		withResult("POST /v1/groups/{name}/redrive", "Deliver a share group's dead letters again", func(c *call) (apitypes.Count, error) {
			return countOf(groups.For(c.ops).RedriveGroup(c.Context(), c.name()))
		}),
		withResult("GET /v1/groups/{name}/pending", "List a Redis group's pending entries", listPending, append(entryPageParams(), stream)...).
			needs("read on the stream"),
		withBodyAndResult("POST /v1/groups/{name}/ack", "Acknowledge pending entries", func(c *call, ids apitypes.EntryIDs) (apitypes.Count, error) {
			return countOf(groups.For(c.ops).AckEntries(c.Context(), c.group(), ids))
		}, stream).needs("read on the stream"),
		withBodyAndResult("POST /v1/groups/{name}/claim", "Give pending entries to a consumer", func(c *call, claim apitypes.Claim) (apitypes.Count, error) {
			return countOf(groups.For(c.ops).ClaimEntries(c.Context(), c.group(), claim))
		}, stream).needs("read on the stream"),
		plain("DELETE /v1/groups/{name}/consumers", "Delete a Redis consumer that has no pending entries", func(c *call) error {
			return groups.For(c.ops).DeleteGroupConsumer(c.Context(), c.group(), c.URL.Query().Get("consumer"))
		}, stream, consumerParam()).needs("read on the stream"),
	}
}

// group returns the group that the request names.
func (c *call) group() ops.GroupRef {
	return ops.GroupRef{Name: c.name(), Stream: c.URL.Query().Get("stream")}
}

func countOf(n int64, err error) (apitypes.Count, error) { return apitypes.Count{Messages: n}, err }

func describeGroup(c *call) (apitypes.Group, error) {
	g, err := groups.For(c.ops).Group(c.Context(), c.group())
	if err != nil {
		return apitypes.Group{}, err
	}
	d := c.ops.DescribeGroup(g)
	d.Account = c.ops.GroupAccount(c.Context(), g)
	return d, nil
}

func listPending(c *call) ([]apitypes.PendingEntry, error) {
	from, limit, err := c.entryPage()
	if err != nil {
		return nil, err
	}
	return groups.For(c.ops).PendingEntries(c.Context(), c.group(), from, limit)
}
