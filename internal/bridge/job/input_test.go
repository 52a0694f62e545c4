package job

import (
	"slices"
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
)

// Loaded batches are decoded in parts. Each record appears once wherever a part ends, and so does the
// record that stands for the rest of a malformed batch.
func TestDecodeInParts(t *testing.T) {
	for _, size := range []int{2, readRecords - 1, readRecords, readRecords + 1, 2*readRecords + 1} {
		const start, malformed = 1, 1
		in := &Input{env: &Env{}, sender: notInbox, next: start}
		for i := range 3 {
			var b record.Builder
			for range size {
				b.Add(record.Record{Value: []byte("v")})
			}
			batch, _ := b.Batch()
			h, err := record.ParseHeader(batch)
			if err != nil {
				t.Fatal(err)
			}
			h.BaseOffset = in.loadedTo
			if i == malformed {
				batch = batch[:len(batch)-1]
			}
			in.data = append(in.data, batch[record.HeaderSize:]...)
			in.batches, in.loadedTo = append(in.batches, inputBatch{header: h, end: len(in.data)}), h.LastOffset()+1
		}
		in.beginBatch(0)
		var damaged []record.Offset
		for in.next < in.loadedTo {
			if err := in.decode(); err != nil || len(in.records) == 0 || len(in.records) > readRecords {
				t.Fatalf("batches of %d: %d records at offset %d, error %v", size, len(in.records), in.next, err)
			}
			for i, r := range in.records {
				if want := in.next + record.Offset(i); r.Offset != want {
					t.Fatalf("batches of %d: offset %d, want %d", size, r.Offset, want)
				}
				if r.Timestamp == DamagedTime {
					damaged = append(damaged, r.Offset)
				}
			}
			if want := in.next + record.Offset(len(in.records)); in.readTo != want {
				t.Fatalf("batches of %d: the part ends at %d, want %d", size, in.readTo, want)
			}
			in.next = in.readTo
		}
		if want := []record.Offset{record.Offset((malformed+1)*size - 1)}; !slices.Equal(damaged, want) {
			t.Errorf("batches of %d: damaged records at %v, want %v", size, damaged, want)
		}
	}
}
