package store

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/record"
)

func (x *simple) wantMissing(when string, p record.PartitionID, from, next record.Offset, want Missing) {
	x.tb.Helper()
	if got := x.s.Missing(p, from, next); got != want {
		x.tb.Errorf("%s, offsets %d to %d of partition %d: got %+v, want %+v", when, from, next, p, got, want)
	}
}

func TestMissing(t *testing.T) {
	leader := openSimple(t, Options{FS: vfs.NewMem(), WALFileSize: 64 << 10})
	defer leader.s.Close()
	leader.next[2] = 7 // partition 2 lacks its first records, 3 some in the middle, and 1 none
	for i := range 60 {
		if i == 30 {
			leader.next[3] += 4
		}
		leader.put(1, 5000, int64(i), 1, 2, 3)
	}
	leader.wantMissing("in the WAL", 1, 0, 60, Missing{})
	leader.wantMissing("in the WAL", 1, 20, 25, Missing{})
	leader.wantMissing("in the WAL", 1, 0, 62, Missing{2, 62})
	leader.wantMissing("in the WAL", 2, 0, 67, Missing{7, 7})
	leader.wantMissing("in the WAL", 2, 7, 67, Missing{})

	// A copy puts the records on both sides of a gap into one span.
	x := openSimple(t, Options{FS: vfs.NewMem(), WALFileSize: 64 << 10})
	defer x.s.Close()
	im := x.s.NewImport(0)
	send(t, leader, im, 1<<20)
	if err := im.Commit(GroupCut{Applied: 60, Term: 3, Conf: []byte("c"), CompactTo: 60}); err != nil {
		t.Fatal(err)
	}
	x.wantMissing("in a copy", 1, 0, 60, Missing{})
	x.wantMissing("in a copy", 2, 0, 67, Missing{7, 7})
	x.wantMissing("in a copy", 3, 0, 64, Missing{4, 64})
	x.wantMissing("in a copy", 3, 34, 64, Missing{})

	x.s.SetLogStart(0, 61, 2, AllPriorities, 5)
	x.wantMissing("after a deletion", 2, 0, 67, Missing{2, 7})
	x.s.SetLocalStart(0, 61, 2, 9)
	x.wantMissing("after an eviction", 2, 0, 67, Missing{})
	x.s.SetEnd(4, 3)
	x.wantMissing("without any record", 4, 0, 3, Missing{3, 3})
}
