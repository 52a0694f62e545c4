// Package debezium reads Debezium's change events, and has the transforms that work on them:
// ExtractNewRecordState, which keeps only the row, and the EventRouter of the outbox pattern. Other
// records pass both unchanged.
package debezium
