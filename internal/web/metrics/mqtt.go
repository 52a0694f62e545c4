package metrics

// writeMQTT writes this node's part of the MQTT sessions, retained messages and wills.
func writeMQTT(s *scrape) {
	stats := s.broker.MQTT.Stats()
	s.one(gauge, "polylog_mqtt_sessions", "MQTT sessions, connected or not, in the shards that this node leads.", float64(stats.Sessions))
	s.one(gauge, "polylog_mqtt_retained_messages", "Retained MQTT messages in those shards.", float64(stats.Retained))
	s.one(gauge, "polylog_mqtt_waiting_wills",
		"Wills in those shards that wait for their delay, or whose node has failed.", float64(stats.WaitingWills))
	s.one(counter, "polylog_mqtt_wills_total", "Wills that this node has published or refused.", float64(stats.Wills))
}
