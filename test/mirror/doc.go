// Package mirror tests mirrors with real processes. Most tests use a second Polylog as the Kafka
// source. TestMoveFromKafka needs Apache Kafka, and runs only with -kafka.
package mirror
