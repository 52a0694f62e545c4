// Package pgvalue converts between PostgreSQL's values, as text, and Connect's data model, with the
// schemas that Debezium gives them.
//
// A source asks Modes.Mapping for each column, and parses the column's values with the result. It
// expects the text of a session with the parameters in Session. A sink goes the other way, with
// ColumnType and AppendText. Both know the Placeholder for a value that the database did not send.
package pgvalue
