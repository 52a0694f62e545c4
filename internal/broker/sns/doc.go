// Package sns holds the rules of SNS topics and subscriptions, and publishes to them (ADR 62).
//
// It stores nothing of its own. A topic is a fanout exchange and a subscription is a binding, both with x-sns-
// arguments, and a message exists only in the queues that receive it.
//
//	CreateTopic, Subscribe ── check ── build a command on the metadata group's loop ── package metadata
//	Notify ── package queues finds the candidates ── filter ── claim (FIFO) ── wrap ── package queues publishes
//
// Other protocols reach the same topics. Package metadata therefore passes their exchanges and bindings with SNS
// attributes to this package, and their publishers call Select with the candidates that routing has found.
//
// # Guarantees
//
//   - A publish succeeds only when the message is durable in every queue that it is for.
//   - A queue receives a message once, however many subscriptions lead to it.
//   - The messages of a FIFO topic are deduplicated by a claim in the topic's home shard, and again in each queue.
//   - Every message is routed by either the old or the new attributes of a subscription that is being changed.
package sns
