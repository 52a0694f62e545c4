package metrics

import "github.com/polylog-mq/polylog/internal/state/unroutable"

func writeUnroutable(s *scrape) {
	counts := map[string]float64{}
	for outcome, n := range s.broker.Metadata.OwnUnroutable() {
		counts[unroutable.Outcome(outcome).String()] = float64(n)
	}
	s.by(counter, "polylog_unroutable_messages_total",
		"Messages that this node's AMQP, MQTT, STOMP and SNS clients have published, and that no queue has received.", "outcome", counts)
}

// writeEachExchange leaves out the exchanges that have routed all their messages.
func writeEachExchange(s *scrape) {
	const name = "polylog_exchange_unroutable_messages_total"
	s.family(counter, name, "Messages that no queue has received, in the whole cluster. Those of other nodes are up to 10 s late.")
	meta := s.broker.Metadata
	for vhost := range meta.Tenants() {
		for x := range meta.Exchanges(vhost) {
			c := meta.Unroutable(vhost, x.Name)
			if c == (unroutable.Counts{}) {
				continue
			}
			for outcome, n := range c.Messages {
				s.sample(name, label("vhost", vhost, "exchange", x.Name, "outcome", unroutable.Outcome(outcome).String()), float64(n))
			}
		}
	}
}
