// Package pgsink is the sink connector that writes records to tables in PostgreSQL, with the settings of
// Debezium's and Confluent's JDBC sinks (ADR 60). Each record is written once.
//
// The transaction that writes rows also moves the partitions' offsets in the table polylog_offsets, and
// only from the values that the task expects. So a deposed task and its successor cannot both write a
// record, and each run starts from that table, whatever Polylog has committed.
//
// Each offset has the fingerprint of the record before it, so a run notices that Polylog has lost records which
// the tables hold (offsets.go). A mirror's sink continues the row of the original, which then fences both sites.
// A copy that no later record would repair is marked as stale (stale.go).
//
// A batch keeps the last change of each key, and becomes a few statements whose parameters are whole
// columns. If the database refuses a batch because of its data, the batch is halved until the bad
// record is alone. That record is committed as a dead letter before the table's offset passes it.
//
// Each transaction checks that its tables are still as they were described, and otherwise the batch is
// translated again.
//
// Once a table has a foreign key, or a topic of captured rows has grown (growth.go), one task reads all partitions
// and merges them into the source's order (ADR 78):
//
//	partitions ─► queues ─► batch in the source's order ─► last change of each key ─► one SQL command
//	              (order.go)                               (plan.go)                  (command.go)
//
// If a foreign key still refuses a record, other partitions go ahead as little as possible (waiting.go).
//
// The logic reaches PostgreSQL only through Database, which the simulator fakes.
package pgsink
