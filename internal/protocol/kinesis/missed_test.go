package kinesis

import (
	"maps"
	"testing"
	"time"
)

func TestMissedRecordsCountEachOffsetOnce(t *testing.T) {
	c := newClient(t, 1)
	m, s := NewMissedRecords(c, time.Hour), StreamName{"/", "s"}
	want := func(why string, counts map[StreamName]int64) {
		t.Helper()
		if got := m.Recent(); !maps.Equal(got, counts) {
			t.Errorf("%s: %v, want %v", why, got, counts)
		}
	}
	m.add(shardOfStream{s, 1}, 10, 20)
	m.add(shardOfStream{s, 1}, 15, 25)
	want("overlapping reads", map[StreamName]int64{s: 15})
	m.add(shardOfStream{s, 1}, 5, 25)
	c.skip(40 * time.Minute)
	m.add(shardOfStream{s, 2}, 10, 12)
	want("a slower reader, and a second shard", map[StreamName]int64{s: 22})
	c.skip(40 * time.Minute)
	want("the first shard's loss is over", map[StreamName]int64{s: 2})
	c.skip(40 * time.Minute)
	want("both are over", nil)
}
