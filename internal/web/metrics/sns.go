package metrics

func writeSNS(s *scrape) {
	c := &s.broker.SNS.Counts
	s.one(counter, "polylog_sns_published_total",
		"Messages published through this node with the SNS actions Publish and PublishBatch. Those that AMQP sends to a topic are not counted.", float64(c.Published.Load()))
	s.one(counter, "polylog_sns_delivered_total",
		"Deliveries of those messages to queues, including the repeats that a queue discards.", float64(c.Delivered.Load()))
	s.one(counter, "polylog_sns_filtered_total",
		"Deliveries of those messages that a filter policy has prevented.", float64(c.Filtered.Load()))
}
