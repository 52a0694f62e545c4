package ksql

import (
	"fmt"
	"net/http"
	"strings"

	"github.com/polylog-mq/polylog/internal/ops/ksqltypes"
	"github.com/polylog-mq/polylog/internal/sql"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
)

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
	return c.run(c.session(request.Properties, request.Variables), request.SQL, "sql", framing)
}

// run streams the result of the SELECT or PRINT that the named field of the request holds.
func (c *call) run(session *sql.Session, text, field string, framing framing) error {
	if strings.TrimSpace(text) == "" {
		return failure(http.StatusBadRequest, "the request has no statement: put it in the field %q", field)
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

func sendRows(s *stream, session *sql.Session, statement sql.Statement, framing framing) error {
	rows, err := session.Query(s.ctx, statement)
	if err != nil {
		return err
	}
	defer rows.Close()
	s.c.w.Header().Set(ksqltypes.QueryIDHeader, rows.ID)
	if !s.start(framing.mediaType(), framing.appendHeader(nil, rows), framing == asElements) {
		return nil
	}
	sendAbove := writeStep
	if framing == asLines && s.c.ProtoMajor == 2 {
		sendAbove = 0 // some clients parse each DATA frame as one row
	}
	var out []byte
	for rows.Next() {
		batch := rows.Batch()
		for i := range batch {
			out = framing.appendRow(out, rows.Columns, &batch[i])
			if len(out) > sendAbove || i == len(batch)-1 && len(out) > 0 {
				if !s.send(out) {
					return nil
				}
				out = out[:0]
			}
		}
		if cap(out) > 2*writeStep { // an idle query must not keep the memory of a large row
			out = nil
		}
	}
	s.end(framing.appendEnd(nil, rows, s.failure(rows.Err())))
	return nil
}

// sendRecords answers a PRINT with lines of text. It names a format whenever the format changes.
func sendRecords(s *stream, session *sql.Session, statement sql.Statement) error {
	printer, err := session.Print(s.ctx, statement)
	if err != nil {
		return err
	}
	defer printer.Close()
	s.c.w.Header().Set(ksqltypes.QueryIDHeader, printer.ID)
	if !s.start(ksqltypes.Text, nil, false) {
		return nil
	}
	var keyFormat, valueFormat string
	for printer.Next() {
		var out []byte
		batch := printer.Batch()
		for i := range batch {
			record := &batch[i]
			if record.KeyFormat != "" && record.KeyFormat != keyFormat {
				keyFormat, out = record.KeyFormat, fmt.Appendln(out, "Key format:", record.KeyFormat)
			}
			if record.ValueFormat != "" && record.ValueFormat != valueFormat {
				valueFormat, out = record.ValueFormat, fmt.Appendln(out, "Value format:", record.ValueFormat)
			}
			if out = append(append(out, record.String()...), '\n'); len(out) > writeStep || i == len(batch)-1 {
				if !s.send(out) {
					return nil
				}
				out = out[:0]
			}
		}
	}
	var last []byte
	if e := s.failure(printer.Err()); e != nil {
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
	return c.session(nil, nil).CloseQuery(request.QueryID)
}
