package store

import (
	"bytes"
	"errors"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store/blockcache"
)

// newPacedPair returns a pair with two cores, whose records have been tiered a while ago.
func newPacedPair(t *testing.T, runs, objectBytes int) (x *tieredPair, stored uint64) {
	x = newTieredPair(t, 256<<20)
	x.cold.o.Cores, x.cold.o.Written = 2, x.s.Stats().RecordBytes.Load
	x.fill(runs, 50_000, 1)
	x.tier(x.end, objectBytes)
	x.cold.givingWay()
	x.cold.pace.debt = 0
	x.clock.Advance(producerPause)
	for _, o := range x.objects {
		stored += uint64(o.Size) + objectTailBytes
	}
	return x, stored
}

// replay reads all tiered records. Whenever that has to wait for the pace, it calls produce, and
// lets a millisecond pass. It returns the sum of those waits.
func (x *tieredPair) replay(produce func()) (waited time.Duration) {
	produce()
	r, end := Result{NoWait: true}, x.s.LocalStart(tieredPartition)
	for next := record.Offset(0); next < end; r.Release() {
		err, loads := x.log().Read(&r, next, end, 256<<10, true), x.cold.Status().Loads
		x.runTasks()
		switch {
		case err == nil:
			next = r.Next
		case !errors.Is(err, ErrCold):
			x.tb.Fatalf("at offset %d: %v", next, err)
		case x.cold.Status().Loads == loads:
			produce()
			x.clock.Advance(time.Millisecond)
			x.runTasks()
			waited += time.Millisecond
		}
	}
	return waited
}

func TestReplayGivesWayToProducers(t *testing.T) {
	x, stored := newPacedPair(t, 60, 8<<20)
	waited := x.replay(func() { x.fill(1, 8, 1) })
	// The first load does not wait, and the producer's bytes and the rounding account for the rest.
	if allowed := uint64(waited.Seconds() * 2 * pacedBytesPerCore); allowed < stored*8/10 || allowed > stored*12/10 {
		t.Errorf("%d bytes took the time of %d", stored, allowed)
	}
	if s := x.cold.Status(); s.LoadedBytes > stored || s.CachedBytes > int64(len(x.objects))*objectBlockBytes {
		t.Errorf("at most the first block of each object should be on disk, and none of %d bytes be loaded twice: %+v", stored, s)
	}
}

func TestReplayAloneIsNotPaced(t *testing.T) {
	x, stored := newPacedPair(t, 60, 8<<20)
	if waited, s := x.replay(func() {}), x.cold.Status(); waited > 0 || uint64(s.CachedBytes) < stored*9/10 {
		t.Errorf("%d bytes waited for %v: %+v", stored, waited, s)
	}
}

func TestReplayGainsOnFastProducers(t *testing.T) {
	x, stored := newPacedPair(t, 60, 8<<20)
	written := &x.s.Stats().RecordBytes
	before := written.Load()
	x.replay(func() { written.Add(256 << 10) }) // each millisecond, which is faster than the pace
	if produced := written.Load() - before; produced >= stored {
		t.Errorf("%d bytes were produced while %d were read", produced, stored)
	}
}

// The pace must not make loads time out when a consumer reads thousands of partitions at once.
func TestLongQueueOfNeededLoadsIsNotPaced(t *testing.T) {
	x, _ := newPacedPair(t, 1, 8<<20)
	x.fill(1, 8, 1)
	o, table := &x.objects[0], &objectTable{blocks: []blockInfo{{size: objectBlockBytes}}}
	x.cold.mu.Lock()
	defer x.cold.mu.Unlock()
	admitted := 0
	for range int(maxPacedWait.Seconds())*2*pacedBytesPerCore/objectBlockBytes + 3 {
		o.Key += "x"
		if x.cold.admit(x.cold.need(o, table, 0)) {
			admitted++
		}
	}
	if admitted != 1+3 {
		t.Errorf("%d loads may start, want the first one and the three beyond the limit", admitted)
	}
}

func TestUnfinishedReadAheadMovesToDisk(t *testing.T) {
	x, _ := newPacedPair(t, 25, 16<<20)
	x.s.Stats().RecordBytes.Add(maxPaceCredit)
	o, err := x.log().open(0, false)
	if err != nil {
		t.Fatal(err)
	}
	for i := range 2 {
		if err := x.log().Read(&Result{}, o.blocks[i].first, o.blocks[i].last+1, 2*objectBlockBytes, true); err != nil {
			t.Fatal(err)
		}
		x.runTasks()
	}
	finished, unread := blockcache.Key{Object: o.Key, Block: 1}, blockcache.Key{Object: o.Key, Block: 2}
	if !x.cold.blocks.Has(unread) || x.cold.disk.Has(unread) {
		t.Fatal("read-ahead should be only in memory")
	}
	x.evictBlocks()
	if x.cold.disk.Has(finished) || !x.cold.disk.Has(unread) {
		t.Errorf("on disk: the finished block %v, the unread block %v", x.cold.disk.Has(finished), x.cold.disk.Has(unread))
	}
}

// evictBlocks adds a block that leaves no memory for the others.
func (x *tieredPair) evictBlocks() {
	x.cold.keep(&coldBlock{objectBlock: &objectBlock{}, encoded: make([]byte, coldBlockMemory), refs: 1})
}

func TestBlockIsReusedOnlyAfterItsLastReader(t *testing.T) {
	x, _ := newPacedPair(t, 25, 16<<20)
	o, err := x.log().open(0, false)
	if err != nil {
		t.Fatal(err)
	}
	for _, source := range []string{"bucket", "disk"} {
		b, err := o.block(0)
		if err != nil {
			t.Fatal(err)
		}
		want := bytes.Clone(b.encoded)
		x.replay(func() {})
		x.evictBlocks()
		if b.refs != 1 || !bytes.Equal(b.encoded, want) {
			t.Errorf("a block from the %s has changed, or has %d references for one reader", source, b.refs)
		}
		x.cold.release(b, true)
	}
}
