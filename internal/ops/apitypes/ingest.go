package apitypes

import "encoding/json"

// NewRecord is a record to write over HTTP. It has the fields of a line that
// "polylog consume --format json" prints, all of them optional.
type NewRecord struct {
	Key       *string `json:"key,omitempty"`
	KeyBase64 []byte  `json:"key_base64,omitempty"`
	// Value is stored as its text if it is a string, as a null value if it is null or missing,
	// and otherwise as the JSON that was sent.
	Value       json.RawMessage `json:"value,omitempty"`
	ValueBase64 []byte          `json:"value_base64,omitempty"`
	Headers     []NewHeader     `json:"headers,omitempty"`
	Partition   *int32          `json:"partition,omitempty"`
	// Timestamp is in Unix milliseconds. The default is the time of the request.
	Timestamp *int64 `json:"timestamp,omitempty"`
	// Topic and Offset are ignored.
	Topic  string `json:"topic,omitempty"`
	Offset int64  `json:"offset,omitempty"`
}

// NewHeader is a header of a NewRecord.
type NewHeader struct {
	Name        string  `json:"name"`
	Value       *string `json:"value,omitempty"`
	ValueBase64 []byte  `json:"value_base64,omitempty"`
}

// Produced lists where the records of a request were committed, in the request's order.
type Produced struct {
	Records []ProducedRecord `json:"records"`
}

// ProducedRecord is the position of a committed record.
type ProducedRecord struct {
	Partition int32 `json:"partition"`
	Offset    int64 `json:"offset"`
	// Duplicate is set if an earlier request with the same Idempotency-Key wrote the record.
	Duplicate bool `json:"duplicate,omitempty"`
}
