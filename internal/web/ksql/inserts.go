package ksql

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strconv"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/budget"
	"github.com/polylog-mq/polylog/internal/ops/ksqltypes"
	"github.com/polylog-mq/polylog/internal/protocol/listen"
	"github.com/polylog-mq/polylog/internal/sql"
)

// insertRows answers /inserts-stream. Rows that arrive together are written together.
func insertRows(c *call) error {
	control := http.NewResponseController(c.w)
	_ = control.EnableFullDuplex() // HTTP/2 always is
	if c.ProtoMajor == 1 {
		c.w.Header().Set("Connection", "close") // an error may leave a part of the body unread
	}
	s := c.newStream()
	defer s.close()
	client := listen.OpenRequest(c.node.Budget(), c.Request)
	defer client.Close()
	in := &lineReader{ctx: s.ctx, body: unlimited(c.Body), control: control, client: client, memory: client.Requests.NewReservation()}
	interrupted := make(chan struct{})
	stop := context.AfterFunc(s.ctx, func() {
		_ = control.SetReadDeadline(time.Now())
		close(interrupted)
	})
	defer func() {
		if !stop() {
			<-interrupted // the response must not be used after the handler has returned
		}
	}()

	rows, err := in.next()
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	var target ksqltypes.InsertTarget
	if len(rows) == 0 || json.Unmarshal(rows[0], &target) != nil || target.Target == "" {
		return failure(http.StatusBadRequest, `the first line must name a stream or a table, like {"target":"ORDERS"}`)
	}
	inserter, err := c.session(target.Properties, nil).NewInserter(s.ctx, target.Target)
	if err != nil {
		return err
	}
	out := acks{array: c.accepts(jsonType) && !c.accepts(ksqltypes.Delimited)}
	if s.start(out.begin()) {
		insertAll(s, inserter, in, rows[1:], &out)
	}
	return nil
}

// insertAll writes the given rows and then the rest of the body, up to the first error.
func insertAll(s *stream, inserter *sql.Inserter, in *lineReader, rows [][]byte, out *acks) {
	var err error
	for err == nil {
		if len(rows) > 0 {
			var n int
			err = cmp.Or(s.c.admitWrite(), s.checkLogin())
			if err == nil {
				n, err = inserter.Insert(s.ctx, rows)
			}
			if n > 0 && !s.send(out.committed(n)) {
				return
			}
		}
		if err == nil {
			rows, err = in.next()
		}
	}
	if err == io.EOF { //nolint:errorlint // an engine's error that wraps EOF is about a row
		err = nil
	}
	s.end(out.end(s.failure(err)))
}

// acks encodes the answers to inserted rows, as lines or as one array.
type acks struct {
	array bool
	next  int64 // the number of the first row that has no answer yet
}

func (a *acks) begin() (mediaType string, first []byte, keepAlive bool) {
	if a.array {
		return jsonType, []byte("["), false
	}
	return ksqltypes.Delimited, nil, false
}

func (a *acks) committed(n int) (out []byte) {
	for range n {
		if a.array && a.next > 0 {
			out = append(out, ',')
		}
		out = append(strconv.AppendInt(append(out, `{"status":"ok","seq":`...), a.next, 10), "}\n"...)
		a.next++
	}
	return out
}

func (a *acks) end(failure *ksqltypes.Error) (out []byte) {
	if failure != nil {
		if a.array && a.next > 0 {
			out = append(out, ',')
		}
		ack := ksqltypes.InsertAck{Status: "error", Seq: a.next, Type: "insert_error", Code: failure.Code, Message: failure.Message}
		out = append(appendJSON(out, ack), '\n')
	}
	if a.array {
		out = append(out, ']')
	}
	return out
}

// unlimited returns a request's body without the server's wrappers. They are made for bodies that
// are kept whole: they reserve memory for all bytes so far, and require a minimum speed.
func unlimited(body io.ReadCloser) io.Reader {
	for {
		wrapper, ok := body.(interface{ Unwrap() io.ReadCloser })
		if !ok {
			return body
		}
		body = wrapper.Unwrap()
	}
}

// lineReader reads a body of any length. Its buffer fits a client's allowance of the memory
// budget, and is larger only while it holds a longer line.
type lineReader struct {
	ctx     context.Context //nolint:containedctx // a reader lives for one request
	body    io.Reader
	control *http.ResponseController
	client  *budget.Client
	memory  budget.Reservation

	buf  []byte
	used int // the bytes of buf that the last call of next has returned
	eof  bool
}

// next waits for at least one line that is not blank, and returns all that have arrived. They are
// valid until the next call. After the last line, which needs no line end, the error is io.EOF.
func (r *lineReader) next() (lines [][]byte, err error) {
	for len(lines) == 0 {
		if r.eof {
			return nil, io.EOF
		}
		if err := r.fill(); err != nil {
			return nil, err
		}
		for line := range bytes.Lines(r.buf[:r.used]) {
			line = bytes.TrimSpace(line)
			if len(line) > 0 {
				lines = append(lines, line)
			}
		}
	}
	return lines, nil
}

// fill drops the used bytes, and reads until the buffer has a line end or the body has ended.
func (r *lineReader) fill() error {
	r.buf = r.buf[:copy(r.buf, r.buf[r.used:])]
	if cap(r.buf) != budget.Allowance && len(r.buf) < budget.Allowance {
		r.buf = append(make([]byte, 0, budget.Allowance), r.buf...)
		r.memory.Release()
	}
	deadline := time.Now().Add(insertRowTime)
	for {
		if err := r.grow(); err != nil {
			return err
		}
		old := len(r.buf)
		if old == 0 {
			deadline = time.Now().Add(insertIdleTime)
		}
		_ = r.control.SetReadDeadline(deadline) // fails only on a closed connection
		if err := r.ctx.Err(); err != nil {     // the deadline above may have replaced the one that interrupts the read
			return err
		}
		n, err := listen.ReadRequest(r.client, r.body, r.buf[old:cap(r.buf)])
		r.buf = r.buf[:old+n]
		r.eof = errors.Is(err, io.EOF)
		if r.eof {
			r.used = len(r.buf)
			return nil
		}
		if err != nil {
			return failure(http.StatusRequestTimeout, "the next row did not arrive: %v", err)
		}
		if i := bytes.LastIndexByte(r.buf[old:], '\n'); i >= 0 {
			r.used = old + i + 1
			return nil
		}
		if old == 0 {
			deadline = time.Now().Add(insertRowTime)
		}
	}
}

// grow doubles a full buffer.
func (r *lineReader) grow() error {
	switch size := cap(r.buf); {
	case len(r.buf) < size:
		return nil
	case size >= maxInsertRow:
		return failure(http.StatusRequestEntityTooLarge, "a row has more than %d bytes: end each row with a line end", maxInsertRow)
	case r.memory.Await(budget.Cost(2*size, insertCopies)) != nil:
		return failure(http.StatusServiceUnavailable, "the client was disconnected while it waited for memory")
	default:
		r.buf = append(make([]byte, 0, 2*size), r.buf...)
		return nil
	}
}
