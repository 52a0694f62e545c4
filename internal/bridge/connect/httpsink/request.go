package httpsink

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/bridge/connect/convert"
	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/bridge/connect/signature"
)

const idempotencyHeader = "Idempotency-Key"

// origin is the partition or queue that records come from.
type origin struct {
	tenant, name string
	id           [16]byte
	partition    int32
}

// recordID is the same whenever a record is sent, also from a mirror, and differs for all other records, also for
// one that gets the same offset after a restore. A legacy record keeps the id that the endpoint may have seen.
func (o origin) recordID(r *plugin.SinkRecord) string {
	id := o.id[:]
	if !r.Legacy {
		f := r.Fingerprint()
		sum := sha256.Sum256(fmt.Appendf(nil, "%x %x %d %d %d-%d %x",
			o.tenant, o.name, o.partition, f.Offset, uint64(f.ID.Time), f.ID.Seq, f.Hash))
		id = sum[:len(o.id)]
	}
	return fmt.Sprintf("rec_%x_%d_%d", id, o.partition, r.Raw.Offset)
}

// payload is the part of a request that depends on its records.
type payload struct {
	id, contentType string
	body            []byte
	// records counts the records in the body.
	records int
}

// payloadOf encodes the first of the given records, and as many of the others as fit. An error is the
// first record's fault.
func (c *connector) payloadOf(from origin, records []*plugin.SinkRecord) (payload, error) {
	if c.confluent != nil {
		return c.confluent.payloadOf(from, records)
	}
	if !c.asRecords {
		body, contentType, err := contentOf(records[0].Value)
		// The transport may still read a body after the response, when the record's memory is reused.
		return payload{id: from.recordID(records[0]), contentType: contentType, body: bytes.Clone(body), records: 1}, err
	}
	p, ids := payload{contentType: jsonType, body: []byte{'['}}, sha256.New()
	for _, r := range records {
		text, err := recordJSON(from, r)
		if p.records > 0 && (err != nil || len(p.body)+len(text) > maxBatchBytes) {
			break
		} else if err != nil {
			return p, err
		}
		p.id = from.recordID(r)
		ids.Write([]byte(p.id))
		p.body, p.records = append(append(p.body, text...), ','), p.records+1
	}
	p.body[len(p.body)-1] = ']'
	if p.records > 1 {
		p.id = fmt.Sprintf("batch_%x", ids.Sum(nil)[:16])
	}
	return p, nil
}

const (
	jsonType  = "application/json"
	textType  = "text/plain; charset=utf-8"
	bytesType = "application/octet-stream"
)

// contentOf returns a key or a value as a body, with its media type. Bytes and strings stay as they are;
// all else becomes JSON. The body is nil for null.
func contentOf(d data.Datum) (body []byte, contentType string, err error) {
	body = d.Value.Bytes()
	switch {
	case d.Value.IsNull():
		return nil, "", nil
	case d.Value.Kind() != data.KindBytes && d.Value.Kind() != data.KindString:
		body, err = convert.AppendJSON(nil, d)
		return body, jsonType, err
	case !utf8.Valid(body):
		return body, bytesType, nil
	}
	if text := bytes.TrimSpace(body); len(text) > 0 && (text[0] == '{' || text[0] == '[') && json.Valid(text) {
		return body, jsonType, nil
	}
	return body, textType, nil
}

// recordJSON returns a record in the format "records".
func recordJSON(from origin, r *plugin.SinkRecord) (text []byte, err error) {
	text = appendString(fmt.Appendf(nil, `{"id":%q,"topic":`, from.recordID(r)), []byte(r.Topic))
	text = fmt.Appendf(text, `,"partition":%d,"offset":%d,"timestamp":%d`, from.partition, r.Raw.Offset, r.Timestamp)
	if text, err = appendMember(text, "key", r.Key); err != nil {
		return nil, err
	}
	if text, err = appendMember(text, "value", r.Value); err != nil {
		return nil, err
	}
	text = append(text, `,"headers":[`...)
	for i, h := range r.Headers {
		if i > 0 {
			text = append(text, ',')
		}
		if text, err = appendMember(appendString(append(text, `{"name":`...), []byte(h.Name)), "value", h.Datum); err != nil {
			return nil, err
		}
		text = append(text, '}')
	}
	return append(text, "]}"...), nil
}

// appendMember appends a comma and a member of a JSON object. Bytes that are not text are in a member
// whose name ends in "_base64".
func appendMember(dst []byte, name string, d data.Datum) ([]byte, error) {
	content, contentType, err := contentOf(d)
	dst = append(append(dst, `,"`...), name...)
	switch contentType {
	case jsonType:
		return append(append(dst, `":`...), content...), err
	case textType:
		return appendString(append(dst, `":`...), content), nil
	case bytesType:
		return append(base64.StdEncoding.AppendEncode(append(dst, `_base64":"`...), content), '"'), nil
	}
	return append(dst, `":null`...), nil
}

func appendString(dst, text []byte) []byte {
	dst, _ = convert.AppendJSON(dst, data.Datum{Value: data.StringOf(text)}) // every string has a JSON form
	return dst
}

// request returns the request for a payload that begins with the given record.
func (c *connector) request(ctx context.Context, p *payload, from origin, first *plugin.SinkRecord) *http.Request {
	r, _ := http.NewRequestWithContext(ctx, c.method, c.url.String(), bytes.NewReader(p.body)) // the settings were checked
	h, timestamp := c.header.Clone(), strconv.FormatInt(c.scheduler.Now().Unix(), 10)
	if h.Get("Content-Type") == "" && p.contentType != "" {
		h.Set("Content-Type", p.contentType)
	}
	h.Set(idempotencyHeader, p.id)
	h.Set(signature.IDHeader, p.id)
	h.Set(signature.TimestampHeader, timestamp)
	if c.key != nil {
		h.Set(signature.Header, c.key.Sign(p.id, timestamp, p.body))
	}
	if !c.asRecords && c.batchSize == 1 {
		h.Set("Polylog-Topic", url.PathEscape(first.Topic))
		h.Set("Polylog-Partition", strconv.Itoa(int(from.partition)))
		h.Set("Polylog-Offset", strconv.FormatInt(int64(first.Raw.Offset), 10))
		if key, _, err := contentOf(first.Key); err == nil && key != nil && len(key) <= maxKeyHeaderBytes {
			h.Set("Polylog-Key", url.PathEscape(string(key)))
		}
	}
	r.Header = h
	return r
}
