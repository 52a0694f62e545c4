package metrics

func writeSNS(s *scrape) {
	c := &s.broker.Queues.NotifyCounts
	s.one(counter, "polylog_sns_published_total", "Messages that SNS clients have published through this node.", float64(c.Published.Load()))
	s.one(counter, "polylog_sns_delivered_total", "Deliveries of those messages to queues, including the repeats that a FIFO topic discards.", float64(c.Delivered.Load()))
	s.one(counter, "polylog_sns_filtered_total", "Deliveries of those messages that a filter policy has prevented.", float64(c.Filtered.Load()))
}
