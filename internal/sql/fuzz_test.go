package sql

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/testkit/roundtrip"
)

func FuzzStoredRecord(f *testing.F) {
	seed := &record.Record{Key: []byte("k"), Value: []byte("v")}
	seed.Headers.Add("h", nil)
	roundtrip.Fuzz(f, func(b []byte) (*record.Record, error) {
		var rows tableRows
		if e := readEntry(b, 0); !e.bad {
			rows.add(&e)
		}
		return &rows.record, nil
	}, func(r *record.Record, dst []byte) []byte { return appendStoredRecord(append(dst, 0, 0), r) }, seed)
}
