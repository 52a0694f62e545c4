package api

import (
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/topics"
)

// maxEntries bounds the entries or pending entries in one response.
const maxEntries = 1000

func streamRoutes() []endpoint {
	return []endpoint{
		withResult("GET /v1/streams", "List Kinesis and Redis streams", func(c *call) ([]apitypes.Stream, error) { return topics.For(c.ops).Streams(c.Context()) }).
			needs(listsVisible),
		withResult("GET /v1/sorted-sets", "List Redis sorted sets", func(c *call) ([]apitypes.SortedSet, error) { return topics.For(c.ops).SortedSets(c.Context()) }).
			needs(listsVisible),
		withResult("GET /v1/streams/{name}", "Describe a stream with its shards, consumers and groups", func(c *call) (apitypes.Stream, error) {
			return topics.For(c.ops).Stream(c.Context(), c.name())
		}).needs("describe on the stream"),
		withBody("PUT /v1/streams/{name}", "Create a stream", func(c *call, s apitypes.NewStream) error {
			return topics.For(c.ops).CreateStream(c.Context(), c.name(), s)
		}).needs("create on the stream"),
		withBody("PATCH /v1/streams/{name}", "Change a Kinesis stream's shards or retention", func(c *call, change apitypes.StreamChange) error {
			return topics.For(c.ops).AlterStream(c.Context(), c.name(), change)
		}).needs("alter on the stream for shards, or alter-configs for retention"),
		plain("DELETE /v1/streams/{name}", "Delete a stream", deleting(func(c *call, permanent bool) (*apitypes.InTrash, error) {
			return topics.For(c.ops).DeleteStream(c.Context(), c.name(), permanent)
		}), permanentParam()).trashing().needs("delete on the stream"),
		withResult("GET /v1/streams/{name}/entries", "List a stream's entries with their ids", listEntries, entryPageParams()...).
			needs("read on the stream"),
		withBodyAndResult("POST /v1/streams/{name}/trim", "Delete a stream's oldest entries", func(c *call, trim apitypes.StreamTrim) (apitypes.Count, error) {
			return countOf(topics.For(c.ops).TrimStream(c.Context(), c.name(), trim))
		}).needs("delete on the stream"),
		withBody("POST /v1/streams/{name}/split", "Split a Kinesis shard", func(c *call, split apitypes.ShardSplit) error {
			return topics.For(c.ops).SplitShard(c.Context(), c.name(), split)
		}).needs("alter on the stream"),
		withBody("POST /v1/streams/{name}/merge", "Merge two adjacent Kinesis shards", func(c *call, merge apitypes.ShardMerge) error {
			return topics.For(c.ops).MergeShards(c.Context(), c.name(), merge)
		}).needs("alter on the stream"),
		plain("PUT /v1/streams/{name}/consumers", "Register a Kinesis consumer", func(c *call) error {
			return topics.For(c.ops).RegisterStreamConsumer(c.Context(), c.name(), c.URL.Query().Get("consumer"))
		}, consumerParam()).needs("read on the stream"),
		plain("DELETE /v1/streams/{name}/consumers", "Deregister a Kinesis consumer", func(c *call) error {
			return topics.For(c.ops).DeregisterStreamConsumer(c.Context(), c.name(), c.URL.Query().Get("consumer"))
		}, consumerParam()).needs("read on the stream"),
	}
}

func consumerParam() parameter { return textParam("consumer", "The consumer's name.") }

// entryPageParams describes the parameters that call.entryPage reads.
func entryPageParams() []parameter {
	return []parameter{textParam("from", "The lowest entry id."), numberParam("max", "The most entries to return. The default is 100.")}
}

func (c *call) entryPage() (from string, limit int, err error) {
	n, err := c.number("max", 100, 1, maxEntries)
	return c.URL.Query().Get("from"), int(n), err
}

func listEntries(c *call) ([]apitypes.StreamEntry, error) {
	from, limit, err := c.entryPage()
	if err != nil {
		return nil, err
	}
	return topics.For(c.ops).StreamEntries(c.Context(), c.name(), from, limit)
}
