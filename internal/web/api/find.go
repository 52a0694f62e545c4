package api

import (
	"cmp"
	"math"

	"github.com/polylog-mq/polylog/internal/lib/duration"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/inspect"
	"github.com/polylog-mq/polylog/internal/ops/search"
)

func findRoutes() []endpoint {
	return []endpoint{
		withResult("GET /v1/messages", "Search for messages, newest first, for about two seconds", findMessages,
			textParam("text", "Words that must all match, in the syntax of the console's filter, or an SQS message id."),
			textParam("key", "The whole key or routing key."),
			textParam("id", "A message id of SQS, SNS or AMQP, or a Redis entry id. With in, it can also be PARTITION/OFFSET."),
			textParam("in", "The topic, queue or stream to search. The default is all of the vhost."),
			numberParam("partition", "The partition of in to search. The default is all."),
			textParam("since", "Leave out the messages that were written longer ago than this duration, such as 1h."),
			flagParam("cold", "Also read the records that only object storage has."),
			numberParam("max", "The most matches to return, up to the default of 100."),
			textParam("cursor", "The cursor of the previous response, to continue the same search.")).
			needs("read on a topic, queue or stream for it to be searched"),
	}
}

func findMessages(c *call) (*apitypes.Search, error) {
	query := c.URL.Query()
	limit, errLimit := c.number("max", search.MaxMatches, 1, search.MaxMatches)
	partition, errPartition := c.number("partition", -1, 0, math.MaxInt32)
	cold, errCold := c.flag("cold")
	if err := cmp.Or(errLimit, errPartition, errCold); err != nil {
		return nil, err
	}
	since, err := duration.Parse(cmp.Or(query.Get("since"), "0"))
	if err != nil {
		return nil, wrong("since must be a duration such as 90m or 7d")
	}
	f := search.Find{
		Query: inspect.Query{Text: query.Get("text"), Key: query.Get("key"), ID: query.Get("id")},
		In:    query.Get("in"), Since: since, Cold: cold, Max: int(limit), Cursor: query.Get("cursor"),
	}
	if partition >= 0 {
		f.Partition = new(int32(partition))
	}
	return search.For(c.ops).FindMessages(c.Context(), f)
}
