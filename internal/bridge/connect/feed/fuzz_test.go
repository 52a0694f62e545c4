package feed

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/testkit/roundtrip"
)

func FuzzRecord(f *testing.F) {
	roundtrip.Fuzz(f, func(b []byte) (*Record, error) {
		r := new(Record)
		return r, r.Decode(b)
	}, (*Record).Append, &Record{Kind: Begin, Revision: 1, Table: new(Table)}, &Record{Kind: Failure, Reason: "why"}, &Record{Kind: End},
		&Record{Kind: Change, Old: []Cell{{}}, New: []Cell{{Text: []byte("a")}, {Unchanged: true}}})
}
