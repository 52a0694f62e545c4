package ksql

import (
	"strings"

	"github.com/polylog-mq/polylog/internal/ops/ksqltypes"
	"github.com/polylog-mq/polylog/internal/sql"
	"github.com/polylog-mq/polylog/internal/sql/exec"
	"github.com/polylog-mq/polylog/internal/sql/format"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// framing is one of the three ways to send rows.
//
//	asLines          asArray                  asElements
//	{header}         [{header},[1],[2]]       [{"header":{...}},
//	[1]                                       {"row":{"columns":[1]}},
//	[2]                                       {"finalMessage":"..."}]
//
// Only asElements has tombstones. In the other two, an error is an object after the rows.
type framing uint8

const (
	asLines framing = iota
	asArray
	asElements
)

func (f framing) mediaType() string {
	return [...]string{ksqltypes.Delimited, jsonType, ksqltypes.MediaType}[f]
}

func (f framing) appendHeader(dst []byte, rows *sql.Rows) []byte {
	header := ksqltypes.StreamHeader{
		QueryID: rows.ID, Mode: string(rows.Mode), Warnings: rows.Warnings,
		ColumnNames: each(rows.Columns, func(c types.Field) string { return c.Name }),
		ColumnTypes: each(rows.Columns, func(c types.Field) string { return c.Type.String() }),
	}
	switch f {
	case asLines:
		return append(appendJSON(dst, header), '\n')
	case asArray:
		return appendJSON(append(dst, '['), header)
	case asElements:
	}
	columns := make([]string, len(rows.Columns))
	for i, name := range header.ColumnNames {
		columns[i] = types.QuoteName(name) + " " + header.ColumnTypes[i]
		if rows.Snapshot && rows.IsKey(i) {
			columns[i] += " KEY"
		}
	}
	element := ksqltypes.Element{Header: &ksqltypes.Header{StreamHeader: header, Schema: strings.Join(columns, ", ")}}
	return append(appendJSON(append(dst, '['), element), ",\n"...)
}

func (f framing) appendRow(dst []byte, columns []types.Field, row *exec.Row) []byte {
	switch {
	case f == asElements:
		dst = appendValues(append(dst, `{"row":{"columns":`...), columns, row.Values)
		if row.Tombstone {
			dst = append(dst, `,"tombstone":true`...)
		}
		return append(dst, "}},\n"...)
	case row.Tombstone:
		return dst
	case f == asArray:
		return appendValues(append(dst, ','), columns, row.Values)
	}
	return append(appendValues(dst, columns, row.Values), '\n')
}

func appendValues(dst []byte, columns []types.Field, values []types.Value) []byte {
	dst = append(dst, '[')
	for i, v := range values {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = format.AppendJSON(dst, columns[i].Type, v)
	}
	return append(dst, ']')
}

// reportOf returns an element with a query's counts so far.
func reportOf(rows *sql.Rows) *ksqltypes.Element {
	return &ksqltypes.Element{Counters: new(countersOf(new(rows.Counters()))), LastProblem: rows.LastProblem()}
}

// appendReport appends such an element in the place of a row.
func (f framing) appendReport(dst []byte, report *ksqltypes.Element) []byte {
	switch f {
	case asElements:
		return append(appendJSON(dst, report), ",\n"...)
	case asArray:
		return appendJSON(append(dst, ','), report)
	default:
		return append(appendJSON(dst, report), '\n')
	}
}

// appendEnd appends what follows the last row. The failure is nil unless the query has failed.
func (f framing) appendEnd(dst []byte, rows *sql.Rows, failure *ksqltypes.Error) []byte {
	switch {
	case f == asElements:
		last := reportOf(rows)
		last.ErrorMessage = failure
		if failure == nil {
			last.FinalMessage = finalMessage(rows.End())
		}
		return append(appendJSON(dst, last), "]\n"...)
	case f == asArray && failure != nil:
		return append(appendJSON(append(dst, ','), failure), ']')
	case f == asArray:
		return append(dst, ']')
	case failure != nil:
		return append(appendJSON(dst, failure), '\n')
	}
	return dst
}

func finalMessage(end sql.End) string {
	switch end {
	case sql.LimitReached:
		return ksqltypes.LimitReached
	case sql.Terminated:
		return ksqltypes.QueryTerminated
	default:
		return ksqltypes.QueryCompleted
	}
}
