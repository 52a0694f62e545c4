// Package plan turns a parsed statement into what the engine must do: a [Relation] to store, a
// topic to create, subjects to register, and a [Plan] to run. It reads a [Catalog] and changes
// nothing.
//
// A plan is a tree of stages. Rows flow from sources to the last stage, and cross an exchange
// before every step that needs all rows of a key in one place:
//
//	stage 0  source ORDERS, filter, project --exchange--+
//	                                                    +--> stage 2  join, project --exchange--+
//	stage 1  source USERS, project ----------exchange---+                                       |
//	                                                                                            |
//	                                         sink <-- stage 3  aggregate, filter, project <-----+
//
// # Rows
//
// A row has columns, which steps and expressions address by position. Beside them it has a
// timestamp, the headers of the record that caused it, and one of three kinds:
//
//	put       a row of a stream, or the new row of a table's key
//	delete    a table's tombstone, or a stream's record whose value is null. Key columns and
//	          pseudo-columns are set, value columns are NULL.
//	previous  the row that a table's key had until now
//
// A change of a table is a put or a delete. Where the plan asks for previous rows (see
// [Latest.Previous]), the change is preceded by the key's previous row, if it had one, with the
// timestamp and headers of the change. So a previous row is always followed at once by a put or a
// delete, and the two are a pair. Only an exchange separates a pair: see [Exchange.Regroup].
//
// # Corrections
//
// A stream is joined with the row that a table had at each record's time. If that table is a subquery that
// groups or joins, a record that is read after later ones changes the subquery's past results. Its steps
// then emit corrections: a change, with its previous row, that holds from its timestamp up to an end, and
// leaves the current row alone. The end is a BIGINT column, which is 0 in an ordinary change. The
// timestamps of a key's ordinary changes never go back.
//
//	records of a key, as read    a at 10    c at 30    b at 20, from another partition
//	rows                         a at 10    c at 30    b instead of a, from 20 up to 30
//
// # Columns and storage
//
// Pseudo-columns and window bounds are ordinary columns, which exist only if the query uses them.
//
// Plans and relations are stored as JSON: see docs/format/sql-plans.md.
package plan
