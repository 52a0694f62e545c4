package web_test

import (
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/record"
)

func TestRemovalsAreInTheMetrics(t *testing.T) {
	s := start(t)
	manage(t, s, "PUT", "/api/queues/%2F/short", `{"arguments":{"x-max-length":1,"x-dead-letter-exchange":"missing"}}`)
	manage(t, s, "PUT", "/api/queues/%2F/log", `{"durable":true,"arguments":{"x-queue-type":"stream"}}`)
	for to := range strings.FieldsSeq("short short short log") {
		manage(t, s, "POST", "/api/exchanges/%2F/amq.default/publish",
			`{"routing_key":"`+to+`","payload":"x","payload_encoding":"string","properties":{}}`)
	}
	manage(t, s, "DELETE", "/api/queues/%2F/short/contents", "")
	b := s.Broker()
	if err := broker.AwaitContext(t.Context(), func(done func(error)) {
		b.Queues.DeadLettersMoved([]record.PartitionID{b.Queue("", "short").ID()}, func() {
			b.Queue("", "log").Partition().DeleteRecords(nil, -1, func(_ record.Offset, err error) { done(err) })
		})
	}); err != nil {
		t.Fatal(err)
	}
	page := scrape(t, s, "/metrics/per-object")
	for _, line := range []string{
		`polylog_queue_removed_total{partition="0",queue="short",vhost="/",reason="max_length",outcome="undeliverable"} 2`,
		`polylog_queue_removed_total{partition="0",queue="short",vhost="/",reason="purged"} 1`,
		`polylog_queue_acknowledged_total{partition="0",queue="short",vhost="/"} 0`,
		`polylog_queue_last_undeliverable_timestamp_seconds{partition="0",queue="short",vhost="/"} `,
		`polylog_partition_removed_total{partition="0",topic="log",vhost="/",reason="request"} 1`,
	} {
		if !strings.Contains(page, "\n"+line) {
			t.Errorf("the page lacks %s", line)
		}
	}
}
