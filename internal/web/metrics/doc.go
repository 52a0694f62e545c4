// Package metrics serves the pages that Prometheus scrapes.
//
//	node.go            /metrics: Polylog's own names, with a bounded number of series
//	objects.go         /metrics/per-object: each queue, partition, group and query
//	kafka_exporter.go  /metrics/kafka     ┐
//	redpanda.go        /metrics/redpanda  │ the names that existing dashboards use
//	rabbit.go          RabbitMQ's         │
//	detailed.go        /metrics/detailed  ┘
//
// A scrape reads counters that the lower layers keep anyway. In a cluster each object is
// reported by its leader, so that sums over nodes are correct; only the findings of health are
// reported by every node. docs/reference/metrics.md lists the families.
package metrics
