package removal

import (
	"reflect"
	"testing"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
)

func TestHistoryMergesAndEvicts(t *testing.T) {
	var l Ledger
	expired := Cause{Expired, DeadLettered, 9}
	l.Add(10, 0, 4, expired)
	l.Add(20, 5, 5, expired)
	l.Add(30, 6, 6, Cause{Expired, Undeliverable, 0})
	l.Add(40, 7, 9, Cause{Reason: NoMessage})
	want := Account{
		Received: 17, Held: 2, Acknowledged: 8, UndeliverableAt: 30, Removed: Counts{{Expired, DeadLettered, 6}, {Expired, Undeliverable, 1}},
		History: History{Ranges: []Range{{0, 5, expired, 10, 20}, {6, 6, Cause{Expired, Undeliverable, 0}, 30, 30}}},
	}
	if got := l.Account(20, 2); !reflect.DeepEqual(got, want) {
		t.Fatalf("got %+v, want %+v", got, want)
	}
	for i := range record.Offset(MaxRanges - 1) {
		l.Add(50, 100+2*i, 100+2*i, Cause{Reason: Purged})
	}
	h := l.Account(300, 0).History
	if _, found := h.Find(5); found || h.CompleteFrom != 6 || len(h.Ranges) != MaxRanges {
		t.Errorf("after an eviction, %d ranges are complete from %d", len(h.Ranges), h.CompleteFrom)
	}
	if r, found := h.Find(6); !found || r.Outcome != Undeliverable {
		t.Errorf("offset 6: %+v, %v", r, found)
	}
}

func TestAddAllocatesNothing(t *testing.T) {
	var l Ledger
	o := record.Offset(0)
	add := func() {
		l.Add(1, o, o, Cause{Reason: Purged})
		o += 2
	}
	for range MaxRanges {
		add()
	}
	if n := testing.AllocsPerRun(200, add); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

func FuzzLedger(f *testing.F) {
	var l Ledger
	l.StartAt(3)
	l.Add(10, 3, 4, Cause{Rejected, DeadLettered, 9})
	l.Redrive(2, 5)
	l.Add(20, 3, 3, Cause{Rejected, Undeliverable, 0})
	if r := codec.NewReader(l.AppendTo(nil)); !reflect.DeepEqual(ReadLedger(&r), &l) || r.Close() != nil {
		f.Fatalf("%+v is not read back", l)
	}
	f.Add(l.AppendTo(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		r := codec.NewReader(b)
		got := ReadLedger(&r)
		if r.Close() != nil {
			return
		}
		r = codec.NewReader(got.AppendTo(nil))
		if !reflect.DeepEqual(ReadLedger(&r), got) {
			t.Fatalf("%+v is not read back", got)
		}
	})
}
