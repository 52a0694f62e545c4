// Package sqlcases runs ksqlDB's query validation cases against a [Backend], and compares the
// outcomes with a list of exceptions. The cases are not part of this repository:
//
//	make sql-cases SQL_SUITE=folder                          all cases
//	make sql-cases SQL_SUITE=folder CASES='-v avro json#12'  two files or cases, and why each fails
//	make sql-cases SQL_SUITE=folder CASES=-rewrite           updates the list
//	make sql-cases SQL_SUITE=folder SQL_ON=sqlsandbox        without a server, which is faster
//
// A case is named by its file, its position there from 1, and the format and configuration that
// were filled in. Each input is followed by a flush and a read of the sinks. Inputs are encoded,
// and outputs decoded, by other libraries than the engine's. A refusal counts whatever its text,
// unless it says "not implemented", or is a syntax error where the case expects another kind.
package sqlcases
