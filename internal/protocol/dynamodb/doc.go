// Package dynamodb is the part of Amazon DynamoDB's API in which the Kinesis Client Library
// keeps its leases, so that it needs no other server. It is not a database: tables are in
// memory beside the log, and an operation or a parameter that it does not have is refused,
// never ignored. Settings such as capacity are stored and reported only (settings.go).
//
// A table's definition and each of its rows are items of the broker (package state/item).
// A write evaluates its condition on the row as it is, and is stored only if the row still
// has that version (write.go): so conditions hold between all nodes. Every read is
// consistent, also that of an index.
//
// service.go lists the operations with their permissions. Expressions are compiled to
// functions by expression.go, condition.go and update.go, their legacy forms by legacy.go.
package dynamodb
