package console

import (
	"cmp"
	"context"
	"encoding/hex"
	"net/http"
	"strings"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/schemas"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/recordfmt"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// produce writes a message to a topic or a queue.
func produce(q *request) (*view, error) {
	name := q.FormValue("name")
	parts, err := q.logs().Open(access.Produce, name)
	if err != nil {
		return nil, err
	}
	var rec record.Record
	if key := q.FormValue("key"); key != "" {
		rec.Key = []byte(key)
	}
	if rec.Value, err = q.typedValue(); err != nil {
		return nil, err
	}
	if err := q.encodeRecord(name, &rec); err != nil {
		return nil, err
	}
	for line := range strings.Lines(q.FormValue("headers")) {
		line = strings.TrimRight(line, "\r\n")
		if strings.TrimSpace(line) == "" {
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
	duplicate, err := q.logs().Send(ctx, parts[0], &rec)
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
func (r *logRow) Kinesis() bool { return r.queue.IsKinesis() }

// FIFO reports whether the row is an SQS FIFO queue.
func (r *logRow) FIFO() bool { return r.queue.QueueType() == apitypes.TypeFIFO }

// FIFO reports whether the queue is an SQS FIFO queue.
func (r *queueRow) FIFO() bool { return r.queue.QueueType() == apitypes.TypeFIFO }

// download sends all matching messages as JSON lines, which 'polylog produce --format json'
// accepts.
func download(q *request) (*view, error) {
	name := q.FormValue("name")
	parts, err := q.logs().Open(access.Consume, name)
	if err != nil {
		return nil, err
	}
	b, err := q.browsing(parts)
	if err != nil {
		return nil, err
	}
	if err := q.logs().RenewBounds(q.Context(), b.parts); err != nil {
		return nil, err
	}
	why := q.FormValue("cause")
	q.w.Header().Set("Content-Type", "application/x-ndjson")
	q.w.Header().Set("Content-Disposition", `attachment; filename="messages.jsonl"`)
	var line []byte
	for _, x := range b.parts {
		var failed error
		err := x.Forward(q.Context(), b.from[x.Number()], x.LastBounds().Stable, func(rec *record.Record, at int64) bool {
			if !b.match(rec) || why != "" && newDeadLetter(x, rec, at, false).Cause != why {
				return true
			}
			line, failed = recordfmt.AppendJSON(line[:0], &recordfmt.Record{Record: *rec, Topic: name, Partition: x.Number()})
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

// encodeRecord replaces a record's JSON key and value by their encoded forms, as the parameter "as" asks:
//
//	text        neither is encoded
//	hex, null   the key is encoded if the topic has a schema for keys
//	""          so is the value, if the topic has a schema for values
//	schema      the value is encoded by the parameter "schema": an id or a subject, by default TOPIC-value
func (q *request) encodeRecord(topic string, rec *record.Record) error {
	as := q.FormValue("as")
	if as == "text" {
		return nil
	}
	s, err := schemas.For(q.ops).Encoder(topic)
	if err != nil {
		return err
	}
	if rec.Key != nil && s.Key != "" {
		if rec.Key, err = s.EncodeKey(rec.Key); err != nil {
			return err
		}
	}
	switch chosen := cmp.Or(strings.TrimSpace(q.FormValue("schema")), s.Value); {
	case as == "schema", as == "" && chosen != "":
		rec.Value, err = s.EncodeValue(chosen, rec.Value)
	case as == "" && s.Attached != nil:
		encoded, err := s.Attached.Encode(rec.Value)
		if err != nil {
			return wrong("the value does not match the %s schema of %s: %w", s.Attached.Format, topic, err)
		}
		rec.Value = append([]byte{}, encoded...) // an empty encoding is no tombstone
	}
	return err
}
