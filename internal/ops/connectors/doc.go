// Package connectors has the operations on a vhost's connectors, for Kafka Connect's API, the console and SQL. It
// also receives the requests of webhook sources.
package connectors
