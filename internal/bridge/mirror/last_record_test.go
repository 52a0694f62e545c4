package mirror

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
)

func batchAt(base record.Offset, timestamp int64, values ...string) []byte {
	var b record.Builder
	for _, v := range values {
		b.Add(record.Record{Timestamp: timestamp, Value: []byte(v)})
	}
	batch, _ := b.Batch()
	record.SetBaseOffset(batch, base)
	return batch
}

func TestLastRecord(t *testing.T) {
	kept, dropped := lastRecord{5, batchAt(4, 100, "a", "b"), 100}, lastRecord{5, nil, 100}
	for name, c := range map[string]struct {
		last      lastRecord
		theirs    []byte
		compacted bool
		want      likeness
	}{
		"the same record in a compacted batch": {kept, batchAt(5, 100, "b"), true, same},
		"another value at the same time":       {kept, batchAt(4, 100, "a", "c"), false, different},
		"the source has dropped it":            {kept, batchAt(6, 200, "c"), true, unknown},
		"the source has nothing":               {kept, nil, false, unknown},
		"the same timestamp":                   {dropped, batchAt(5, 100, "b"), false, same},
		"a later timestamp":                    {dropped, batchAt(5, 101, "b"), false, different},
		"a later one after compaction":         {dropped, batchAt(5, 101, "b"), true, unknown},
		"an earlier timestamp":                 {dropped, batchAt(5, 99, "b"), false, unknown},
		"the copy ends in a gap":               {lastRecord{5, nil, record.NoTimestamp}, batchAt(5, 101, "b"), false, unknown},
	} {
		if got := c.last.compare(c.theirs, c.compacted); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}
