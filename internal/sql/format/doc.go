// Package format converts the keys and values of records to columns, and back.
//
//	record bytes --Decoder--> row i of vectors --Encoder--> record bytes
//	                 |                            |
//	          the writer's schema       the sink's schema (Spec.Schema)
//
// A [Spec] says how one side of a record, its key or its value, is written. Columns are either
// wrapped, as the fields of an object, record or message, or a single column stands alone.
//
// A decoder converts only the columns that a query uses, and checks the rest of a record for
// syntax alone. For Avro and Protobuf it compiles a tree of readers for each writer's schema that
// it meets. Names match exactly if they can, and otherwise regardless of case. A missing field is
// NULL, unless an [Evolution] has its default or its former name. A number is rounded to the scale of its
// DECIMAL column. With Spec.Connect, the logical types of Kafka Connect and Debezium are converted, and JSON loses
// its envelope. No error contains a value of a record.
package format
