package console

import (
	"context"
	"encoding/hex"
	"net/http"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/inspect"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/recordfmt"
)

// produce writes a message to a topic or a queue.
func produce(q *request) (*view, error) {
	name := q.FormValue("name")
	parts := q.b.QueuesOf(q.vhost, name)
	if len(parts) == 0 {
		return nil, missing("topic or queue", name)
	}
	rec := record.Record{Timestamp: q.b.Now().UnixMilli()}
	if key := q.FormValue("key"); key != "" {
		rec.Key = []byte(key)
	}
	var err error
	if rec.Value, err = q.typedValue(); err != nil {
		return nil, err
	}
	if err := q.encodeRecord(name, &rec); err != nil {
		return nil, err
	}
	for line := range strings.Lines(q.FormValue("headers")) {
		if line = strings.TrimRight(line, "\r\n"); strings.TrimSpace(line) == "" {
			continue
		}
		header, text, ok := strings.Cut(line, ":")
		if !ok {
			return nil, wrong("the header %q has no colon between name and value", line)
		}
		rec.Headers.Add(strings.TrimSpace(header), []byte(strings.TrimPrefix(text, " ")))
	}
	ctx, cancel := context.WithTimeout(q.Context(), actionTime)
	defer cancel()
	duplicate, err := ops.SendRecord(ctx, q.b, parts[0], &rec)
	if err != nil {
		return nil, err
	}
	back := "messages"
	if q.FormValue("back") == "queue" {
		back = "queue"
	} else if q.mayRead(name) != nil { // the page of messages would refuse this user
		back = "topics"
	}
	if duplicate {
		return q.done(back, []string{"name", name}, "%s skipped the message as a duplicate: it received the same content in the last 5 minutes.", name)
	}
	return q.done(back, []string{"name", name}, "1 message was written to %s.", name)
}

// typedValue returns the bytes of the form's value, in the format that the parameter "as" names.
func (q *request) typedValue() ([]byte, error) {
	value := strings.ReplaceAll(q.FormValue("value"), "\r\n", "\n")
	switch q.FormValue("as") {
	case "null":
		return nil, nil
	case "hex":
		b, err := hex.DecodeString(strings.Join(strings.Fields(value), ""))
		if err != nil {
			return nil, wrong("the value is not hexadecimal: %w", err)
		}
		return b, nil
	}
	return []byte(value), nil
}

// Kinesis reports whether the row is a Kinesis stream.
func (r *logRow) Kinesis() bool { return ops.IsKinesis(r.queue) }

// FIFO reports whether the row is an SQS FIFO queue.
func (r *logRow) FIFO() bool { return ops.QueueType(r.queue) == apitypes.TypeFIFO }

// FIFO reports whether the queue is an SQS FIFO queue.
func (r *queueRow) FIFO() bool { return ops.QueueType(r.queue) == apitypes.TypeFIFO }

// download sends all matching messages as JSON lines, which 'polylog produce --format json'
// accepts.
func download(q *request) (*view, error) {
	name := q.FormValue("name")
	parts := q.b.QueuesOf(q.vhost, name)
	if len(parts) == 0 {
		return nil, missing("topic or queue", name)
	}
	b, err := q.browsing(parts)
	if err != nil {
		return nil, err
	}
	if err := q.b.RenewBounds(q.Context(), partitionsOf(b.parts), shard.Recent); err != nil {
		return nil, err
	}
	why := q.FormValue("cause")
	q.w.Header().Set("Content-Type", "application/x-ndjson")
	q.w.Header().Set("Content-Disposition", `attachment; filename="messages.jsonl"`)
	var line []byte
	for _, x := range b.parts {
		p := x.Partition()
		var failed error
		bounds, _ := p.LastBounds()
		err := inspect.Forward(q.Context(), x, b.from[p.Number()], bounds.Stable, func(rec *record.Record, at int64) bool {
			if !b.match(rec) || why != "" && newDeadLetter(x, rec, at, false).Cause != why {
				return true
			}
			line, failed = recordfmt.AppendJSON(line[:0], &recordfmt.Record{Record: *rec, Topic: name, Partition: p.Number()})
			if failed == nil {
				_, failed = q.w.Write(line)
			}
			return failed == nil
		})
		if err != nil || failed != nil {
			panic(http.ErrAbortHandler) // a partial download must not look complete
		}
	}
	return nil, nil
}
