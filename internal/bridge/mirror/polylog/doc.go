// Package polylog lets a mirror copy another Polylog (ADR 57). It has both ends of /v1/mirror/: Serve answers
// the requests at the source, and Source sends them. docs/format/mirror.md describes the messages.
//
// Beyond what Kafka's protocol carries, a mirror gets tenants, queues and streams, entry ids and priorities,
// Kinesis shards, and the state of queues, share groups and Redis groups.
//
// Consumers move the log start of a queue or a Redis stream as they settle or delete records. To follow it at
// once would settle a message before its dead letter has been copied, and to stop at it would stop the mirror
// whenever a consumer is faster. So the source hides such a log start from fetches, which see a gap, and
// sends it with the state, which waits for the rule for positions.
package polylog
