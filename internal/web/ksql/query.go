package ksql

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/polylog-mq/polylog/internal/lib/display"
	"github.com/polylog-mq/polylog/internal/ops/ksqltypes"
	"github.com/polylog-mq/polylog/internal/sql"
	"github.com/polylog-mq/polylog/internal/sql/exec"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
)

// protobufType is the media type with which ksqlDB's clients ask for rows in Protobuf.
const protobufType = "application/vnd.ksql.v1+protobuf"

// query answers /query.
func query(c *call) error {
	var request ksqltypes.Request
	if err := c.decode(&request); err != nil {
		return err
	}
	framing := asElements
	// Clients that speak HTTP/2 and accept anything expect lines here too.
	if c.accepts(ksqltypes.Delimited) || c.ProtoMajor == 2 && c.Header.Get("Accept") == "*/*" {
		framing = asLines
	}
	c.reportProblems = request.ReportProblems
	return c.run(c.session(request.Properties, request.Variables), request.KSQL, "ksql", framing)
}

// queryStream answers /query-stream.
func queryStream(c *call) error {
	var request ksqltypes.StreamRequest
	if err := c.decode(&request); err != nil {
		return err
	}
	framing := asLines
	switch {
	case c.accepts(ksqltypes.Delimited):
	case c.accepts(ksqltypes.MediaType):
		framing = asElements
	case c.accepts(jsonType):
		framing = asArray
	}
	c.reportProblems = request.ReportProblems
	return c.run(c.session(request.Properties, request.Variables), request.SQL, "sql", framing)
}

// run streams the result of the SELECT or PRINT that the named field of the request holds.
func (c *call) run(session *sql.Session, text, field string, framing framing) error {
	if strings.TrimSpace(text) == "" {
		return failure(http.StatusBadRequest, "the request has no statement: put it in the field %q", field)
	}
	if c.accepts(protobufType) &&
		!slices.ContainsFunc([]string{ksqltypes.MediaType, ksqltypes.Delimited, jsonType, "application/*", "*/*"}, c.accepts) {
		return failure(http.StatusNotAcceptable, "rows are not sent as Protobuf: accept %s, %s or %s",
			ksqltypes.Delimited, ksqltypes.MediaType, jsonType)
	}
	statement, err := session.Parse(text)
	if err != nil {
		return aboutStatement(err, text)
	}
	s := c.newStream()
	defer s.close()
	switch statement.Tree.(type) {
	case *syntax.Query:
		err = sendRows(s, session, statement, framing)
	case *syntax.Print:
		err = sendRecords(s, session, statement)
	default:
		err = &ksqltypes.Error{Code: ksqltypes.CodeBadStatement, Message: "this endpoint runs only SELECT and PRINT: send the statement to /ksql"}
	}
	if err != nil {
		return aboutStatement(err, statement.Text)
	}
	return nil
}

// beginQuery prepares the response of a query that has started.
func (c *call) beginQuery(id string, output sql.Output) {
	c.w.Header().Set(ksqltypes.QueryIDHeader, id)
	c.sent = output.Sent
	_ = c.Body.Close() // releases the request's memory; the body was read to its end
}

// rowBuffers holds the buffers for encoded rows, so that an idle query needs none.
var rowBuffers = sync.Pool{New: func() any { return new([]byte) }}

// sendBatch encodes and sends a batch, in parts of just above sendAbove bytes. It reports whether the
// client has taken them.
func sendBatch[T any](s *stream, output sql.Output, batch []T, sendAbove int, appendRow func(dst []byte, row *T) []byte) bool {
	buffer := rowBuffers.Get().(*[]byte)
	out := (*buffer)[:0]
	for i := range batch {
		out = appendRow(out, &batch[i])
		if len(out) > sendAbove || i == len(batch)-1 && len(out) > 0 {
			output.Hold(len(out))
			if !s.send(out) {
				return false
			}
			out = out[:0]
		}
	}
	if cap(out) <= 2*writeStep {
		*buffer = out
		rowBuffers.Put(buffer)
	}
	return true
}

func sendRows(s *stream, session *sql.Session, statement sql.Statement, framing framing) error {
	rows, err := session.Query(s.ctx, statement)
	if err != nil {
		return err
	}
	defer rows.Close()
	s.c.beginQuery(rows.ID, rows.Output())
	if !s.start(framing.mediaType(), framing.appendHeader(nil, rows), framing == asElements) {
		return nil
	}
	sendAbove := writeStep
	if framing == asLines && s.c.ProtoMajor == 2 {
		sendAbove = 0 // some clients parse each DATA frame as one row
	}
	appendRow := func(dst []byte, row *exec.Row) []byte { return framing.appendRow(dst, rows.Columns, row) }
	if s.c.reportProblems {
		rows.WatchProblems()
	}
	for err == nil && rows.Next() {
		err = s.checkLogin()
		if err == nil && !sendBatch(s, rows.Output(), rows.Batch(), sendAbove, appendRow) {
			return nil
		}
		if err == nil && rows.NewProblems() && rows.End() == sql.NotEnded && !s.send(framing.appendReport(nil, reportOf(rows))) {
			return nil
		}
	}
	endRows(s, rows, framing, cmp.Or(err, rows.Err()))
	return nil
}

// endRows sends what follows the last row: the query's problems, and its error if it has one.
func endRows(s *stream, rows *sql.Rows, framing framing, err error) {
	report := reportOf(rows)
	problems := report.Problems()
	if len(problems) > 0 && s.c.reportProblems && framing != asElements {
		s.send(framing.appendReport(nil, report))
	}
	s.end(framing.appendEnd(nil, rows, s.failure(err)))
	for _, problem := range problems {
		s.c.w.Header().Add(http.TrailerPrefix+ksqltypes.WarningTrailer, fmt.Sprintf("%.*s", maxTrailer, display.Escape(problem, "")))
	}
}

// sendRecords answers a PRINT with lines of text. It names a format whenever the format changes.
func sendRecords(s *stream, session *sql.Session, statement sql.Statement) error {
	printer, err := session.Print(s.ctx, statement)
	if err != nil {
		return err
	}
	defer printer.Close()
	s.c.beginQuery(printer.ID, printer.Output())
	if !s.start(ksqltypes.Text, nil, false) {
		return nil
	}
	var keyFormat, valueFormat string
	appendRecord := func(dst []byte, record *sql.Printed) []byte {
		if record.KeyFormat != "" && record.KeyFormat != keyFormat {
			keyFormat, dst = record.KeyFormat, fmt.Appendln(dst, "Key format:", record.KeyFormat)
		}
		if record.ValueFormat != "" && record.ValueFormat != valueFormat {
			valueFormat, dst = record.ValueFormat, fmt.Appendln(dst, "Value format:", record.ValueFormat)
		}
		return append(append(dst, record.String()...), '\n')
	}
	for err == nil && printer.Next() {
		err = s.checkLogin()
		if err == nil && !sendBatch(s, printer.Output(), printer.Batch(), writeStep, appendRecord) {
			return nil
		}
	}
	var last []byte
	if e := s.failure(cmp.Or(err, printer.Err())); e != nil {
		last = append(appendJSON(nil, e), '\n')
	}
	s.end(last)
	return nil
}

// closeQuery answers /close-query.
func closeQuery(c *call) error {
	var request ksqltypes.CloseQuery
	if err := c.decode(&request); err != nil {
		return err
	}
	if request.QueryID == "" {
		return failure(http.StatusBadRequest, `the request needs the field "queryId"`)
	}
	return c.session(nil, nil).CloseQuery(c.Context(), request.QueryID)
}
