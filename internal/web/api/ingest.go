package api

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"mime"
	"net/http"
	"reflect"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/record"
)

// maxIngestRecords bounds the records in one request.
const maxIngestRecords = 10_000

func ingestRoutes() []endpoint {
	write := func(pattern, summary string) endpoint {
		r := withResult(pattern, summary, ingest,
			textParam("key", "The key of records that have none. In a FIFO queue it is the message group."),
			numberParam("partition", "The partition of records that name none. By default, the key decides."),
			flagParam("copy", "The records are copies of ready messages: they keep their AMQP priority and expiration, are neither delayed nor deduplicated by content, and may be larger."))
		r.limitsBody = true
		r.request, r.requestMedia = reflect.TypeFor[[]apitypes.NewRecord](), []string{"application/x-ndjson", "application/jsonl", "*/*"}
		r.headers = []parameter{textParam("Idempotency-Key", "For five minutes, a repeated request of the same user with this key writes nothing twice.")}
		return r.needsOnly("write permission on the topic or queue")
	}
	return []endpoint{
		write("POST /v1/topics/{name}/records", "Write records to a topic or stream"),
		write("POST /v1/queues/{name}/messages", "Send messages to a queue"),
	}
}

func ingest(c *call) (apitypes.Produced, error) {
	defaults := ops.IngestRecord{Record: record.Record{Timestamp: c.b.Now().UnixMilli()}}
	if query := c.URL.Query(); query.Has("key") {
		defaults.Key = []byte(query.Get("key"))
	}
	partition, err := c.number("partition", -1, 0, math.MaxInt32)
	if err != nil {
		return apitypes.Produced{}, err
	}
	if partition >= 0 {
		defaults.Partition = new(int32(partition))
	}
	if defaults.Copied, err = c.flag("copy"); err != nil {
		return apitypes.Produced{}, err
	}
	limit := int64(maxBody)
	if defaults.Copied {
		limit = maxCopyBody
	}
	c.Body = http.MaxBytesReader(c.w, c.Body, limit)
	body, err := readContent(c)
	if large, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return apitypes.Produced{}, wrong("the body is larger than %d bytes: send fewer records at a time", large.Limit)
	} else if err != nil {
		return apitypes.Produced{}, wrong("reading the body: %w", err)
	}
	records, err := parseRecords(c.Header.Get("Content-Type"), body, defaults)
	if err != nil {
		return apitypes.Produced{}, err
	}
	return c.ops.Ingest(c.Context(), c.name(), records, c.Header.Get("Idempotency-Key"))
}

// readContent returns the request's body, decompressed according to its Content-Encoding.
func readContent(c *call) ([]byte, error) {
	switch encoding := strings.ToLower(strings.Join(c.Header.Values("Content-Encoding"), ",")); encoding {
	case "", "identity":
		return io.ReadAll(c.Body)
	case "gzip":
		content, err := gzip.NewReader(c.Body)
		if err != nil {
			return nil, err
		}
		return io.ReadAll(http.MaxBytesReader(nil, content, maxBody))
	default:
		return nil, fmt.Errorf("the Content-Encoding %q is not supported: use gzip or none", encoding)
	}
}

// parseRecords reads a JSON array of records, JSON lines of records, or else one raw value.
func parseRecords(contentType string, body []byte, defaults ops.IngestRecord) ([]ops.IngestRecord, error) {
	media, _, _ := mime.ParseMediaType(contentType) // an unknown type means a raw body
	text := bytes.TrimSpace(bytes.TrimPrefix(body, []byte("\ufeff")))
	array := media == "application/json" && bytes.HasPrefix(text, []byte("["))
	if !array && media != "application/x-ndjson" && media != "application/jsonl" {
		defaults.Value = body
		return []ops.IngestRecord{defaults}, nil
	}
	in := json.NewDecoder(bytes.NewReader(text))
	in.DisallowUnknownFields()
	if array {
		_, _ = in.Token() // the opening bracket
	}
	var records []ops.IngestRecord
	for in.More() {
		if len(records) == maxIngestRecords {
			return nil, wrong("the request has more than %d records: send fewer at a time", maxIngestRecords)
		}
		n, err := decodeRecord(in)
		if err != nil {
			return nil, wrong(`record %d: %w; a record looks like {"key": "k", "value": "text, or any JSON"}`, len(records)+1, err)
		}
		records = append(records, convertRecord(n, defaults))
	}
	rest := string(bytes.TrimSpace(text[in.InputOffset():]))
	if array && rest != "]" || !array && rest != "" {
		return nil, wrong("the body is not valid JSON after record %d", len(records))
	}
	return records, nil
}

// decodeRecord reads and validates the next record.
func decodeRecord(in *json.Decoder) (*apitypes.NewRecord, error) {
	var n *apitypes.NewRecord
	err := in.Decode(&n)
	mismatch, mistyped := errors.AsType[*json.UnmarshalTypeError](err)
	switch {
	case mistyped && mismatch.Field != "":
		return nil, fmt.Errorf("the field %s cannot be this %s", mismatch.Field, mismatch.Value)
	case mistyped, err == nil && n == nil:
		return nil, errors.New("it is not a JSON object")
	case err != nil:
		return nil, err
	case n.Key != nil && n.KeyBase64 != nil:
		return nil, errors.New("it has both key and key_base64")
	case len(n.Value) > 0 && string(n.Value) != "null" && n.ValueBase64 != nil,
		slices.ContainsFunc(n.Headers, func(h apitypes.NewHeader) bool { return h.Value != nil && h.ValueBase64 != nil }):
		return nil, errors.New("it has both value and value_base64")
	case n.Timestamp != nil && *n.Timestamp < -1: // in Kafka, -1 means no timestamp
		return nil, errors.New("its timestamp is negative")
	}
	return n, nil
}

// convertRecord returns r with the fields that n sets.
func convertRecord(n *apitypes.NewRecord, r ops.IngestRecord) ops.IngestRecord {
	if key := textOrBytes(n.Key, n.KeyBase64); key != nil {
		r.Key = key
	}
	var text *string
	r.Value = n.Value
	if len(n.Value) == 0 || json.Unmarshal(n.Value, &text) == nil { // missing, null or a string
		r.Value = textOrBytes(text, n.ValueBase64)
	}
	for _, h := range n.Headers {
		r.Headers.Add(h.Name, textOrBytes(h.Value, h.ValueBase64))
	}
	if n.Partition != nil {
		r.Partition = n.Partition
	}
	if n.Timestamp != nil {
		r.Timestamp = *n.Timestamp
	}
	return r
}

func textOrBytes(text *string, raw []byte) []byte {
	if text != nil {
		return []byte(*text)
	}
	return raw
}
