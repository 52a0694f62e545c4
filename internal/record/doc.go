// Package record defines the identifiers shared by all layers and the canonical record
// batch (Kafka's v2 format): parsing, validation, checksums, compression and
// construction.
package record
