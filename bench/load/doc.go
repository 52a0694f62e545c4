// Package load generates Kafka load with as little client work as possible, so that a run
// measures the server. Produce requests are encoded once, and only their correlation ID
// changes. Only the error code of a response and the headers of fetched batches are parsed.
package load
