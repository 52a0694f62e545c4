package store

import (
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/record"
)

// lagging is a store whose cache grows only through KeepUnread.
type lagging struct {
	*simple
	clock *clock.Virtual
}

func openLagging(t *testing.T) lagging {
	c := clock.NewVirtual(time.Unix(1, 0))
	x := lagging{openSimple(t, Options{FS: vfs.NewMem(), WALFileSize: 256 << 10, TailBytes: 128 << 10, Clock: c}), c}
	t.Cleanup(func() { x.s.Close() })
	x.s.SetCache(4 << 20)
	return x
}

func (x lagging) restart() {
	x.tb.Helper()
	err := x.s.Close()
	if err == nil {
		x.s, err = Open(x.s.o)
	}
	if err != nil {
		x.tb.Fatal(err)
	}
	x.s.SetCache(4 << 20)
}

// write appends n records of 1 KB to a partition. Each of the readers reads each record at once.
func (x lagging) write(p record.PartitionID, n int, readers ...Result) {
	for range n {
		x.put(1, 1000, 1, p)
		for _, r := range readers {
			x.readLast(p, r)
		}
		x.s.KeepUnread()
	}
}

func (x lagging) readLast(p record.PartitionID, r Result) {
	x.tb.Helper()
	defer r.Release()
	if err := x.s.Read(&r, p, x.next[p]-1, x.next[p], 1, true); err != nil {
		x.tb.Fatal(err)
	}
}

// follow lets readers read partition 1 for the given time.
func (x lagging) follow(d time.Duration, readers ...Result) {
	x.write(1, 1, readers...)
	x.clock.Advance(d)
	x.write(1, 1, readers...)
}

func TestCacheGrowsForExpectedReaders(t *testing.T) {
	a, b := Result{Reader: NewReaderID()}, Result{Reader: NewReaderID()}
	for _, c := range []struct {
		name   string
		before func(x lagging)
		during []Result // the readers that keep up with the backlog
		grows  bool
	}{
		{name: "no reader", before: func(lagging) {}},
		{name: "a reader keeps up", before: func(x lagging) { x.follow(time.Second, a) }, during: []Result{a}},
		{name: "a reader pauses", before: func(x lagging) { x.follow(time.Second, a) }, grows: true},
		{name: "a reader without an id pauses", before: func(x lagging) { x.follow(time.Second, Result{}) }, grows: true},
		{name: "a pause in a file from before a restart", grows: true, before: func(x lagging) {
			x.write(1, 1)
			x.checkpoint()
			x.restart()
			x.follow(time.Second, a)
		}},
		{name: "one of two pauses", before: func(x lagging) { x.follow(time.Second, a, b) }, during: []Result{b}, grows: true},
		{name: "a successor keeps up", during: []Result{b}, before: func(x lagging) { x.follow(time.Second, a) }},
		{name: "a single read", before: func(x lagging) { x.write(1, 1, a) }},
		{name: "a copy of a replica", before: func(x lagging) { x.follow(time.Second, Result{Once: true}) }},
		{name: "a long pause", grows: true, before: func(x lagging) {
			x.follow(10*time.Second, a)
			x.clock.Advance(readerTimeout - time.Second)
		}},
		{name: "an abandoned reader", before: func(x lagging) {
			x.follow(10*time.Second, a)
			x.clock.Advance(readerTimeout)
		}},
		{name: "a brief reader has left", before: func(x lagging) {
			x.follow(100*time.Millisecond, a)
			x.clock.Advance(2 * time.Second)
		}},
		{name: "look-ups of one record", before: func(x lagging) {
			x.write(1, 1, Result{})
			x.clock.Advance(time.Second)
			x.readLast(1, Result{})
		}},
		{name: "look-ups of the newest record", before: func(x lagging) {
			x.write(1, 1, Result{})
			x.write(1, 1)
			x.clock.Advance(time.Second)
			x.write(1, 1, Result{})
		}},
		{name: "the backlog exceeds the limit", before: func(x lagging) {
			x.follow(time.Second, a)
			x.s.SetCache(160 << 10)
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			x := openLagging(t)
			c.before(x)
			x.write(1, 1500, c.during...)
			if cached := x.s.Usage().Tail; !c.grows && cached > 200<<10 {
				t.Errorf("the cache has grown to %d bytes", cached)
			}
			x.read(1, x.next[1]-1500)
			if n := x.s.stats.FileReads.Load(); c.grows && n > 0 {
				t.Errorf("%d bytes were read from files", n)
			}
		})
	}
}

// Keeping a quiet partition's unread record would mean keeping everything written after it.
func TestCacheDoesNotGrowForAFewUnreadRecords(t *testing.T) {
	x := openLagging(t)
	x.follow(time.Second, Result{})
	x.write(1, 1)
	x.write(2, 1500)
	if cached := x.s.Usage().Tail; cached > 200<<10 {
		t.Errorf("the cache has grown to %d bytes", cached)
	}
}

// Each partition holds too little of the backlog, but together they hold all of it. Checkpoints
// move the oldest unread runs out of memory meanwhile.
func TestCacheGrowsForAReaderOfManyPartitions(t *testing.T) {
	const partitions = 4 * unreadShare
	x := openLagging(t)
	for round := range 25 {
		for p := range record.PartitionID(partitions) {
			x.write(p+1, 1)
			if round < 2 {
				x.readLast(p+1, Result{})
			}
		}
		if round == 0 {
			x.clock.Advance(time.Second)
		}
		x.checkpoint()
	}
	x.read(1, 2)
	if n := x.s.stats.FileReads.Load(); n > 0 {
		t.Errorf("%d bytes were read from files", n)
	}
}

func TestReadersAreForgotten(t *testing.T) {
	x := openLagging(t)
	x.write(2, 2, Result{})
	x.follow(time.Second, Result{})
	x.write(2, 1, Result{})
	for range 2 * maxCursors {
		x.readLast(1, Result{Reader: NewReaderID()})
	}
	if n := len(x.s.partitions.get(1).cursors.list); n != maxCursors {
		t.Errorf("%d readers are tracked", n)
	}
	x.s.DropPartition(0, x.last, 2)
	x.checkpoint()
	if n := len(x.s.partitions.followed); n != 1 {
		t.Errorf("%d partitions are followed after one of two was dropped", n)
	}
	x.clock.Advance(readerTimeout)
	x.write(1, 1, Result{Reader: NewReaderID()})
	if followed, n := len(x.s.partitions.followed), len(x.s.partitions.get(1).cursors.list); followed != 0 || n != 1 {
		t.Errorf("after the timeout, %d partitions are followed and %d readers are tracked", followed, n)
	}
}
