package shard

import (
	"errors"
	"reflect"
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/dedup"
	"github.com/polylog-mq/polylog/internal/state/topic"
	"github.com/polylog-mq/polylog/internal/store"
)

func FuzzDecodeMark(f *testing.F) {
	batch, err := ControlBatch(&Mark{Commit: true}, 3, 500)
	if err != nil {
		f.Fatal(err)
	}
	for _, m := range []Mark{
		{Producer: 5, Number: 1, Partitions: []record.PartitionID{1}},
		{Ends: true, Commit: true, Producer: 1 << 40, Epoch: 9, Number: 1 << 63, Partitions: []record.PartitionID{1, 1 << 60}, Batch: batch},
	} {
		f.Add(m.AppendTo(nil))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		m, err := decodeMark(b)
		if err != nil {
			return
		}
		again, err := decodeMark(m.AppendTo(nil))
		if err != nil || !reflect.DeepEqual(again, m) {
			t.Errorf("%+v became %+v, %v", m, again, err)
		}
	})
}

// One stored marker serves two partitions. A partition that was not written to gets none, and a
// repeated mark adds nothing.
func TestMarkerIsWrittenOnce(t *testing.T) {
	x := newFixture(t)
	ids := []record.PartitionID{1, 2, 3, 99}
	enlist := Mark{Producer: 5, Epoch: 1, Number: 1, Partitions: ids}
	x.command(KindMark, enlist.AppendTo(nil), func(each any, err error) {
		if e := each.([]error); err != nil || e[0] != nil || e[2] != nil || !errors.Is(e[3], topic.ErrUnknownPartition) {
			t.Errorf("enlisting: %v, %v", each, err)
		}
	})
	b := batchOf(t, 1, 5, 0)
	b[22] |= 1 << 4 // transactional
	b[52] = 1       // producer epoch
	for _, id := range ids[:2] {
		x.all(x.propose(id, b))
	}
	x.store.runs = nil
	end := Mark{Ends: true, Commit: true, Producer: 5, Epoch: 2, Number: 1, Partitions: ids}
	var err error
	if end.Batch, err = ControlBatch(&end, 3, int64(x.now)); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		x.command(KindMark, end.AppendTo(nil), nil)
	}
	if len(x.store.runs) != 2 {
		t.Fatalf("%d runs: %+v", len(x.store.runs), x.store.runs)
	}
	for i, r := range x.store.runs {
		if r.Flags != store.Control|store.Transactional || r.Partition != ids[i] || r.Base != 1 || int(r.Len) != len(end.Batch) {
			t.Errorf("run %d: %+v", i, r)
		}
		x.checkBytes(r, end.Batch)
	}
	late := Mark{Ends: true, Producer: 5, Epoch: 1, Number: 1, Partitions: ids[:1], Batch: end.Batch}
	x.command(KindMark, late.AppendTo(nil), func(each any, _ error) {
		if e := each.([]error); !errors.Is(e[0], dedup.ErrFenced) {
			t.Errorf("a mark of an old epoch: %v", e)
		}
	})
}
