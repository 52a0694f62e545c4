// Package polylog lets a mirror copy another Polylog (ADR 57). It has both ends of /v1/mirror/: Serve answers
// the requests at the source, and Source sends them. docs/format/mirror.md describes the messages.
//
// Beyond what Kafka's protocol carries, a mirror gets tenants, queues and streams, entry ids and priorities,
// Kinesis shards, the state of queues, share groups and Redis groups, Redis strings and DynamoDB items.
//
// Consumers move the log start of a queue or a Redis stream as they settle or delete records. To follow it at
// once would settle a message before its dead letter has been copied, and to stop at it would stop the mirror
// whenever a consumer is faster. So a fetch hides such a log start from the copier, which sees a gap. The
// log start comes with the state, which waits for the rule for positions.
package polylog
