package queues

import (
	"reflect"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/state/lease"
	"github.com/polylog-mq/polylog/internal/state/schedule"
)

func FuzzMove(f *testing.F) {
	f.Add((&move{source: 3, settles: true, letters: []movedLetter{
		{number: 1, bytes: 5, targets: []shard.Target{{Partition: 7, Priority: 0}, {Partition: 1 << 40, Priority: 9}}, bodySize: 4, batch: []byte("batch")},
		{number: 2},
	}}).appendTo(nil), false)
	f.Add((&move{
		source:  1 << 60,
		letters: []movedLetter{{number: 1 << 63}, {number: 2, targets: []shard.Target{{Partition: 1}, {Priority: 255}}}},
	}).appendTo(nil), false)
	f.Add((&move{source: 3, counted: true, letters: []movedLetter{{number: 1, delivery: lease.DeliveredTo(9)}}}).appendTo(nil), true)
	f.Fuzz(func(t *testing.T, b []byte, counted bool) {
		m, err := decodeMove((&move{counted: counted}).kind(), b)
		if err != nil {
			return
		}
		for _, l := range m.letters {
			if string(b[l.at:l.at+len(l.batch)]) != string(l.batch) {
				t.Fatalf("batch %q is not at %d", l.batch, l.at)
			}
		}
		again, err := decodeMove(m.kind(), m.appendTo(nil))
		if err != nil {
			t.Fatal(err)
		}
		for i := range again.letters {
			again.letters[i].at = m.letters[i].at // re-encoding may shorten varints
		}
		if !reflect.DeepEqual(m, again) {
			t.Fatalf("%+v is read back as %+v", m, again)
		}
	})
}

func FuzzScheduleChange(f *testing.F) {
	l := scheduleChange{true, schedule.Entry{At: 1000, Partition: 7, Offset: 12, Priority: 3}}
	f.Add(l.appendTo(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		l, err := decodeScheduleChange(b)
		if err != nil {
			return
		}
		if again, err := decodeScheduleChange(l.appendTo(nil)); err != nil || again != l {
			t.Fatalf("%+v is read back as %+v, %v", l, again, err)
		}
	})
}
