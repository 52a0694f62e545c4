// Package metrics serves the pages that Prometheus scrapes.
//
//	node.go            /metrics: Polylog's own names, a number of series that does not grow
//	objects.go         /metrics/per-object: each queue, partition and group
//	kafka_exporter.go  /metrics/kafka     ┐
//	redpanda.go        /metrics/redpanda  │ the names that existing dashboards ask for
//	rabbit.go          RabbitMQ's         │
//	detailed.go        /metrics/detailed  ┘
//
// A scrape reads counters that the floors below keep anyway. In a cluster an object is
// reported by the node that leads it, so that sums over nodes are right.
// docs/guide/metrics.md lists the families.
package metrics
