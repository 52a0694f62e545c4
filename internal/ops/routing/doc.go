// Package routing has the operations on what leads messages to queues: exchanges and bindings, SNS topics and
// subscriptions, and MQTT's sessions and retained messages. It also publishes to an exchange.
package routing
