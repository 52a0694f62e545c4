package api

import (
	"bytes"
	"encoding/json"
	"testing"

	"github.com/polylog-mq/polylog/internal/ops"
)

// An array of records is only accepted if it is valid JSON, and then has a record for each element.
func FuzzRecords(f *testing.F) {
	f.Add(`{"key":"k","value":{"a":1},"timestamp":5}, {"value_base64":"AA==","headers":[{"value":"v"}]} ]`)
	f.Fuzz(func(t *testing.T, rest string) {
		body := []byte("[" + rest)
		records, err := parseRecords("application/json", body, ops.IngestRecord{})
		var want []json.RawMessage
		if err == nil && (json.Unmarshal(bytes.TrimSpace(body), &want) != nil || len(records) != len(want)) {
			t.Errorf("got %d records, want %d", len(records), len(want))
		}
	})
}
