// Package mqtt translates MQTT 3.1, 3.1.1 and 5 to the rules of package rabbit, with RabbitMQ's
// mapping (ADR 95). Sessions, wills and retained messages are stored by broker/mqttstore.
//
//	PUBLISH ── exchange ──┬── mqtt-subscription-IDqos0 ── channel 0 ──┐
//	                      ├── mqtt-subscription-IDqos1 ─┬─ channel 1 ──┴── PUBLISH
//	                      └── mqtt-share-GROUP/FILTER ──┘
//
// A subscription is a binding. Channel 0 also carries the client's publishes, whose confirms become
// PUBACKs. Channel 1 is opened on demand, and its prefetch limit is the client's Receive Maximum.
//
// A message of QoS 2 is stored once (qos2.go), and delivered with QoS 1.
//
// A publisher stores a retained message before routing it, and a subscriber binds before it reads
// the retained messages. So the subscriber gets each message at least one way. Its channels are
// paused meanwhile, so that a retained message never follows a newer one.
//
// # Concurrency
//
// The connection's reader owns all state, except what connection.mu guards for the methods that
// encode output. That mutex is taken after those of package rabbit.
package mqtt
