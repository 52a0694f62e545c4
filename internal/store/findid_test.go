package store

import (
	"errors"
	"math"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/record"
)

// TestFindID looks up existing ids, and ids between, before and after them, in memory and in
// files.
func TestFindID(t *testing.T) {
	x := openSimple(t, Options{FS: vfs.NewMem(), WALFileSize: 1 << 20})
	defer func() {
		if err := x.s.Close(); err != nil {
			t.Error(err)
		}
	}()
	var ids []record.EntryID // by offset
	for i := range 400 {
		n, ts := 1+i%7, int64(10+3*i)
		x.put(n, 2000, ts, 1)
		for seq := range n {
			ids = append(ids, record.EntryID{Time: record.LogTime(ts), Seq: uint64(seq)})
		}
		if i%90 == 89 {
			x.checkpoint()
		}
	}
	end := record.Offset(len(ids))
	find := func(from, limit record.Offset, id record.EntryID, want record.Offset) {
		t.Helper()
		if got, err := x.s.FindID(1, from, limit, id); err != nil || got != want {
			t.Errorf("%v from %d to %d: %d, %v; want %d", id, from, limit, got, err, want)
		}
	}
	for o, id := range ids {
		at := record.Offset(o)
		find(0, end, id, at)
		find(0, end, id.Next(), at+1)
		find(at/2, at, id, at)
		find(min(at+2, end), end, id, min(at+2, end))
		find(0, end, record.EntryID{Time: id.Time - 1, Seq: math.MaxUint64}, at-record.Offset(id.Seq))
	}
	find(0, end, record.EntryID{}, 0)
	find(0, end, record.EntryID{Time: -1, Seq: 5}, end) // times compare as unsigned, so -1 is the latest
	if _, err := x.s.FindID(2, 0, 1, record.EntryID{}); !errors.Is(err, ErrNoPartition) {
		t.Errorf("in no partition: %v", err)
	}
}
