// Package nexmark runs the Nexmark queries on Polylog's SQL, Kafka Streams and Flink SQL.
//
// The events are those of an auction site: persons, auctions and bids. polylog.sql, flink.sql and
// streams/Queries.java have the same queries, once for each engine.
//
// A [Job] is one query on one engine, with topics of its own. It runs from before the warm-up until
// after the last round, so its start-up is never measured. Each step gives it a backlog at once:
//
//	write events in open transactions | commit | the engine catches up, and commits its results
//	                                  |<------------------ measured ------------------------->|
//
// The warm-up and the rounds use two series of events that share no key and no window. Engines
// warm up for different numbers of steps, but their rounds have the same input, and so must have
// the same [Output].
package nexmark
