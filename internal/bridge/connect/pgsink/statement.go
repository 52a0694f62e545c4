package pgsink

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/connect/postgres"
)

// failure adds the table to the server's error for the statement.
func (s *Statement) failure(err error) error {
	const noMatchingIndex = "42P10"
	if postgres.Code(err) != noMatchingIndex {
		return fmt.Errorf("the table %s: %w", s.Table.Name.sql(), err)
	}
	var key []string
	for _, column := range s.Key {
		key = append(key, s.Table.Columns[column].Name)
	}
	return fmt.Errorf("the table %s has no primary key or unique index on the record's key (%s): give it that key, and restart the connector: %w",
		s.Table.Name.sql(), postgres.QuoteAll(key), err)
}

// missingRow returns the error for an Amend of a row that does not exist.
func (s *Statement) missingRow() error {
	var names []string
	for _, column := range s.Unsent {
		names = append(names, s.Table.Columns[column].Name)
	}
	return fmt.Errorf("%w: the table %s has no row with its key, and the event lacks the large value of %s: "+
		"copy this row by hand, and give the source table REPLICA IDENTITY FULL", ErrRefused, s.Table.Name.sql(), postgres.QuoteAll(names))
}

// textArray returns one column of rows as a text[] in binary format, which needs no quoting.
func textArray(rows [][][]byte, column int) []byte {
	const textOID, null = 25, math.MaxUint32
	size := 5 * 4
	for _, row := range rows {
		size += 4 + len(row[column])
	}
	array := make([]byte, 0, size)
	// One dimension, which may have nulls; the type of the items; their number; the first index.
	for _, n := range [...]int{1, 1, textOID, len(rows), 1} {
		array = binary.BigEndian.AppendUint32(array, uint32(n))
	}
	for _, row := range rows {
		if value := row[column]; value == nil {
			array = binary.BigEndian.AppendUint32(array, null)
		} else {
			array = append(binary.BigEndian.AppendUint32(array, uint32(len(value))), value...)
		}
	}
	return array
}

// sql returns the command that changes the table t, and a query that has a row if Amend lacks one. Either
// can be empty. The statement's columns are the parameters after the first skipped ones. Its rows are u, with the
// columns c1, c2 and so on.
func (s *Statement) sql(skipped int) (change, missing string) {
	var names, parameters, aliases, values, key, match, set, setExcluded []string
	for i, column := range s.Columns {
		c := &s.Table.Columns[column]
		name, value := postgres.Quote(c.Name), fmt.Sprintf("u.c%d::%s", i+1, c.Cast)
		parameters, aliases = append(parameters, fmt.Sprintf("$%d::text[]", skipped+i+1)), append(aliases, fmt.Sprint("c", i+1))
		if !c.Generated {
			names, values = append(names, name), append(values, value)
		}
		if slices.Contains(s.Key, column) {
			key, match = append(key, name), append(match, "t."+name+" = "+value)
		} else {
			set, setExcluded = append(set, name+" = "+value), append(setExcluded, name+" = excluded."+name)
		}
	}
	list := func(items []string) string { return strings.Join(items, ", ") }
	table, where := s.Table.Name.sql(), " WHERE "+strings.Join(match, " AND ")
	rows := "unnest(" + list(parameters) + ") AS u (" + list(aliases) + ")"
	insert := "INSERT INTO " + table + " AS t (" + list(names) + ") OVERRIDING SYSTEM VALUE SELECT " + list(values) + " FROM " + rows
	if set != nil {
		change = "UPDATE " + table + " AS t SET " + list(set) + " FROM " + rows + where
	}
	switch {
	case s.Action == Truncate: // TRUNCATE would need another right, and would wait for every reader
		return "DELETE FROM " + table + " AS t", ""
	case s.Action == Delete:
		return "DELETE FROM " + table + " AS t USING " + rows + where, ""
	case s.Action == lock:
		return "SELECT FROM " + table + " AS t, " + rows + where + " FOR UPDATE OF t", ""
	case s.Action == Insert && names == nil:
		return fmt.Sprintf("INSERT INTO %s AS t SELECT FROM generate_series(1, %d)", table, len(s.Rows)), ""
	case s.Action == Insert:
		return insert, ""
	case s.Action == Update && set == nil:
		return "", "SELECT FROM " + rows + " WHERE false" // every parameter must be used
	case s.Action == Update:
		return change, ""
	case s.Action == Amend: // the count of updated rows would not show a missing row, since a trigger may skip an update
		return change, "SELECT FROM " + rows + " WHERE NOT EXISTS (SELECT FROM " + table + " AS t" + where + ")"
	case set == nil:
		return insert + " ON CONFLICT (" + list(key) + ") DO NOTHING", ""
	}
	return insert + " ON CONFLICT (" + list(key) + ") DO UPDATE SET " + list(setExcluded), ""
}
