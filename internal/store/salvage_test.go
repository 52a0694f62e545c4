package store

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/record"
)

// TestSalvage damages each byte of the middle batch of a run in turn. A salvaging read returns
// the right batches or none, and both neighbours if the damage is in the batch's records.
func TestSalvage(t *testing.T) {
	o := smallFiles(vfs.NewMem())
	x := openSimple(t, o)
	defer func() { x.s.Close() }()
	batches := [][]byte{testBatch(t, 2, 20, 1), testBatch(t, 2, 20, 2), testBatch(t, 2, 20, 3), testBatch(t, 2, 20, 4)}
	data := slices.Concat(batches...)
	x.last++
	x.s.Append([]Append{{Sync: true, Entries: []Entry{{Index: x.last, Term: 1, Data: data}}}}, func(error) {})
	for x.s.Flush() {
	}
	x.s.AddRuns(0, x.last, []Run{{Partition: 1, Last: 7, Epoch: 5, Len: uint32(len(data))}})
	for i := range 60 {
		x.put(3, 400, int64(i), 2)
	}
	x.checkpoint()
	read := func(from, limit record.Offset) ([]byte, DamagedBatch, error) {
		res := Result{Salvage: true, own: true} // internal reads bypass the read cache
		defer res.Release()
		err := x.s.Read(&res, 1, from, limit, 1<<20, true)
		return bytes.Join(res.Buffers, nil), res.Damaged, err
	}
	x.reopen(t, o)
	want, _, err := read(0, 8)
	const path = "data/wal/0000000000000001.wal"
	good, n := readFile(t, o.FS, path), len(batches[0])
	start := bytes.Index(good, data)
	if err != nil || start < 0 {
		t.Fatalf("the run is at %d: %v", start, err)
	}
	for at := range n {
		for _, bit := range []byte{1, 2, 0x80} {
			bad := slices.Clone(good)
			bad[start+n+at] ^= bit
			overwrite(t, o.FS, path, bad)
			inRecords := at >= record.HeaderSize
			for i := range 4 {
				got, damaged, err := read(record.Offset(2*i), 8)
				switch {
				case err != nil && (!errors.Is(err, ErrDamaged) || i == 0 || inRecords && i != 1):
					t.Fatalf("byte %d, batch %d: %v", at, i, err)
				case err == nil && (len(got) == 0 || !bytes.HasPrefix(want[i*n:], got)):
					t.Fatalf("byte %d, batch %d: wrong records", at, i)
				case inRecords && i == 1 && (!damaged.Matches(want[n:2*n]) || damaged.Matches(want[:n])):
					t.Fatalf("byte %d: the damaged batch is %+v", at, damaged)
				}
			}
		}
	}
}
