package metrics

import "github.com/polylog-mq/polylog/internal/broker/pubsub"

// writeChannels writes this node's share of Redis' publish and subscribe. Channels are not labels:
// their names are often those of single requests.
func writeChannels(s *scrape) {
	stats := s.broker.PubSub.Stats()
	names, dropped := map[string]float64{}, map[string]float64{}
	for kind, n := range stats.Names {
		names[pubsub.Kind(kind).String()] = float64(n)
	}
	for why, n := range stats.Dropped {
		dropped[pubsub.Reason(why).String()] = float64(n)
	}
	s.by(gauge, "polylog_pubsub_channels", "Redis channels and patterns that this node's clients subscribe to.", "kind", names)
	s.one(gauge, "polylog_pubsub_subscribers", "Redis clients of this node that have a subscription.", float64(stats.Subscribers))
	s.one(counter, "polylog_pubsub_published_total",
		"Messages that this node's clients have published to Redis channels.", float64(stats.Published))
	s.by(counter, "polylog_pubsub_dropped_subscribers_total",
		"Redis subscribers that were disconnected because they fell behind, lost a permission, or may have missed messages of another node.", "reason", dropped)
}
