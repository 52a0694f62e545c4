package store

import (
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store/bucket"
	"github.com/polylog-mq/polylog/internal/testkit/buckettest"
)

type testObjects []Object

func (l testObjects) Len() int         { return len(l) }
func (l testObjects) At(i int) Object  { return l[i] }
func (l testObjects) Key(i int) string { return l[i].Key }

// The partitions of a tieredPair have the same records. Only the second one is ever tiered.
const (
	localPartition  = 1
	tieredPartition = 2
)

// tieredPair is a store, a bucket and a Cold whose background work the test runs.
type tieredPair struct {
	*simple
	rng     *rand.Rand
	bucket  *buckettest.Memory
	clock   *clock.Virtual
	cacheFS *vfs.MemFS
	cold    *Cold
	objects testObjects
	tasks   []func()
	end     record.Offset
}

func newTieredPair(t *testing.T, cacheBytes int64) *tieredPair {
	x := &tieredPair{
		simple: openSimple(t, Options{FS: vfs.NewMem(), WALFileSize: 4 << 20}), rng: rand.New(rand.NewPCG(1, 2)),
		bucket: buckettest.NewMemory(nil), clock: clock.NewVirtual(time.Unix(0, 0)), cacheFS: vfs.NewMem(),
	}
	x.cold = NewCold(ColdOptions{
		Bucket: func() bucket.Bucket { return x.bucket }, FS: x.cacheFS, Dir: "cache", CacheBytes: cacheBytes, Clock: x.clock,
		Background: func(fn func()) { x.tasks = append(x.tasks, fn) },
	})
	t.Cleanup(func() {
		x.cold.Close()
		if err := x.s.Close(); err != nil {
			t.Error(err)
		}
	})
	return x
}

// runTasks runs the background work.
func (x *tieredPair) runTasks() {
	for len(x.tasks) > 0 {
		task := x.tasks[0]
		x.tasks = x.tasks[1:]
		task()
	}
}

// fill appends runs of up to three batches with unordered timestamps. Some runs are markers.
func (x *tieredPair) fill(runs, valueBytes, priorities int) {
	for range runs {
		x.last++
		r := Run{Base: x.end, Epoch: record.Epoch(x.last / 10), LogTime: record.LogTime(x.last), Priority: uint8(x.rng.IntN(priorities))}
		r.FirstID.Time = 2 * r.LogTime
		if x.rng.IntN(8) == 0 {
			r.Flags = Control
		}
		var data []byte
		for range 1 + x.rng.IntN(3) {
			n, ts := 1+x.rng.IntN(4), int64(x.last)*5+x.rng.Int64N(200)
			data = append(data, testBatch(x.tb, n, valueBytes, ts)...)
			x.end, r.MaxTimestamp = x.end+record.Offset(n), max(r.MaxTimestamp, ts+int64(n)-1)
		}
		x.s.Append([]Append{{Entries: []Entry{{Index: x.last, Term: 1, Data: data}}}}, func(err error) {
			if err != nil {
				x.tb.Error(err)
			}
		})
		for x.s.Flush() {
		}
		r.Partition, r.Last, r.Len = localPartition, x.end-1, uint32(len(data))
		twin := r
		twin.Partition = tieredPartition
		x.s.AddRuns(0, x.last, []Run{r, twin})
	}
}

// tier uploads the records below limit in objects of about the given size, and evicts them.
func (x *tieredPair) tier(limit record.Offset, objectBytes int) {
	x.tb.Helper()
	for from := x.s.LocalStart(tieredPartition); ; {
		data, o, err := x.s.Export(tieredPartition, from, limit, objectBytes)
		if errors.Is(err, ErrNothingToExport) {
			x.s.SetLocalStart(0, x.last, tieredPartition, from)
			return
		}
		o.Key = fmt.Sprint("object", len(x.objects))
		err = errors.Join(err, x.bucket.Put(x.tb.Context(), o.Key, data))
		if err != nil || o.First != from {
			x.tb.Fatalf("exporting from %d: %+v, %v", from, o, err)
		}
		x.objects, from = append(x.objects, o), o.Last+1
	}
}

func (x *tieredPair) log() *Tiered {
	return &Tiered{Cold: x.cold, Local: x.s, Partition: tieredPartition, LocalStart: x.s.LocalStart(tieredPartition), Objects: x.objects}
}

// describeResult lists all that a reader learns from a result.
func describeResult(r *Result) (lines []string) {
	r.Batches(func(run *Run, batch []byte) bool {
		h, err := record.ParseHeader(batch)
		lines = append(lines, fmt.Sprint(h.BaseOffset, h.Epoch, crc32.ChecksumIEEE(batch),
			run.IDOf(h.BaseOffset), run.LogTime, run.Priority, run.Flags&Control, err))
		return true
	})
	return append(lines, fmt.Sprint("size ", r.Size, " next ", r.Next, " oversize ", r.Oversize))
}

// readAll reads the tiered partition from its start, runs the background work after each read, and
// returns where it stopped.
func (x *tieredPair) readAll(noWait bool) (next record.Offset, err error) {
	r := Result{NoWait: noWait}
	for next < x.end && (err == nil || errors.Is(err, ErrCold)) {
		err = x.log().Read(&r, next, x.end, 256<<10, true)
		if err == nil {
			r.Batches(func(_ *Run, batch []byte) bool {
				h, invalid := record.Validate(batch, record.Checks{})
				if invalid != nil || h.BaseOffset != next {
					x.tb.Fatalf("at offset %d: %v, %v", next, h, invalid)
				}
				next = h.LastOffset() + 1
				return true
			})
		}
		r.Release()
		x.runTasks()
	}
	return next, err
}

func TestTieredReadsEqualLocalReads(t *testing.T) {
	for _, priorities := range []int{1, 3} {
		x := newTieredPair(t, 64<<20)
		x.fill(150, 6000, priorities)
		x.tier(x.end/8, 20_000)
		x.tier(x.end*3/4, 2<<20)
		for range 300 {
			from := record.Offset(x.rng.Int64N(int64(x.end)))
			limit, maxBytes, minOne := from+1+record.Offset(x.rng.Int64N(int64(x.end-from))), x.rng.IntN(1<<x.rng.IntN(21)), x.rng.IntN(4) > 0
			want := Result{OnePriority: x.rng.IntN(2) == 0, Priority: uint8(x.rng.IntN(4)), MaxBatch: x.rng.IntN(2) * 15_000}
			got := want
			err := errors.Join(x.s.Read(&want, localPartition, from, limit, maxBytes, minOne), x.log().Read(&got, from, limit, maxBytes, minOne))
			if err != nil {
				t.Fatal(err)
			}
			if g, w := describeResult(&got), describeResult(&want); !slices.Equal(g, w) {
				t.Fatalf("[%d, %d), %d bytes, %v:\n got %q\nwant %q", from, limit, maxBytes, minOne, g, w)
			}
			got.Release()
			want.Release()
		}
	}
}

func TestTieredSearchesEqualLocalSearches(t *testing.T) {
	x := newTieredPair(t, 64<<20)
	x.fill(150, 6000, 1)
	for _, tiered := range []record.Offset{x.end * 3 / 4, x.end} {
		x.tier(tiered/8, 20_000)
		x.tier(tiered, 2<<20)
		for range 200 {
			from := record.Offset(x.rng.Int64N(int64(x.end)))
			limit, ts, log := from+1+record.Offset(x.rng.Int64N(int64(x.end-from))), x.rng.Int64N(1000), x.log()
			id := record.EntryID{Time: record.LogTime(x.rng.IntN(310)), Seq: x.rng.Uint64N(6)}
			for name, both := range map[string][2]string{
				"time":     {fmt.Sprint(log.FindTime(from, limit, ts)), fmt.Sprint(x.s.FindTime(localPartition, from, limit, ts))},
				"max time": {fmt.Sprint(log.FindMaxTime(from, limit)), fmt.Sprint(x.s.FindMaxTime(localPartition, from, limit))},
				"id":       {fmt.Sprint(log.FindID(from, limit, id)), fmt.Sprint(x.s.FindID(localPartition, from, limit, id))},
				"markers":  {fmt.Sprint(log.FindMarkers(from, limit)), fmt.Sprint(x.s.FindMarkers(localPartition, from, limit))},
			} {
				if both[0] != both[1] {
					t.Fatalf("%s in [%d, %d), time %d, id %v: %s, want %s", name, from, limit, ts, id, both[0], both[1])
				}
			}
		}
	}
}

func TestTailSearchesIgnoreTheBucket(t *testing.T) {
	x := newTieredPair(t, 0)
	x.fill(100, 8, 1)
	x.tier(x.end/4, 1000)
	_, _, errTime := x.log().FindTime(0, x.end, 500)
	_, _, errMax := x.log().FindMaxTime(0, x.end)
	_, errID := x.log().FindID(0, x.end, record.EntryID{Time: 150})
	if err := errors.Join(errTime, errMax, errID); err != nil || x.bucket.Calls(buckettest.Get) != 0 {
		t.Errorf("%d requests, %v", x.bucket.Calls(buckettest.Get), err)
	}
}

func TestReadersShareLoads(t *testing.T) {
	x := newTieredPair(t, 0)
	x.fill(10, 8, 1)
	x.tier(x.end, 1<<20)
	r, woken := Result{NoWait: true}, 0
	for load := 1; load <= 2; load++ { // the table, then the block
		for range 3 {
			err := x.log().Read(&r, 0, x.end, 1, true)
			if !errors.Is(err, ErrCold) || r.Size != 0 {
				t.Fatalf("%d bytes, %v", r.Size, err)
			}
			WhenLoaded(err, func() { woken++ })
		}
		if gets := x.bucket.Calls(buckettest.Get); gets != load-1 || woken != 3*gets {
			t.Fatalf("before load %d: %d requests, %d readers woken", load, gets, woken)
		}
		x.runTasks()
	}
	if err := x.log().Read(&r, 0, x.end, 1, true); err != nil || r.Size == 0 || woken != 6 || x.cold.Status().Loads != 2 {
		t.Errorf("%d bytes, %v, %d readers woken, %+v", r.Size, err, woken, x.cold.Status())
	}
	if err := x.log().Read(&Result{InMemory: true}, 0, x.end, 1, true); !errors.Is(err, ErrOnDisk) {
		t.Errorf("a read from memory only: %v", err)
	}
}

func TestSequentialReaderLoadsEachBlockOnce(t *testing.T) {
	for _, cacheBytes := range []int64{0, 64 << 20} {
		x := newTieredPair(t, cacheBytes)
		x.fill(60, 50_000, 1)
		x.tier(x.end, 8<<20)
		if next, err := x.readAll(true); err != nil || next != x.end {
			t.Fatalf("stopped at %d of %d: %v", next, x.end, err)
		}
		var stored uint64
		for _, o := range x.objects {
			stored += uint64(o.Size) + objectTailBytes
		}
		if s := x.cold.Status(); s.LoadedBytes > stored || s.Loads >= stored/objectBlockBytes || s.Pending != 0 || x.cold.aheadBytes != 0 {
			t.Errorf("objects of %d bytes: %+v, %d bytes still ahead", stored, s, x.cold.aheadBytes)
		}
	}
}

func TestOutageIsReportedAndEnds(t *testing.T) {
	for _, noWait := range []bool{false, true} {
		x := newTieredPair(t, 0)
		x.fill(10, 8, 1)
		x.tier(x.end, 1<<20)
		x.bucket.Fail(bucket.ErrDenied)
		for range 3 {
			if next, err := x.readAll(noWait); next != 0 || !errors.Is(err, ErrBucket) || !errors.Is(err, bucket.ErrDenied) || !IsReported(err) {
				t.Fatalf("stopped at %d: %v", next, err)
			}
		}
		if s := x.cold.Status(); x.bucket.Calls(buckettest.Get) != 1 || s.Failures != 1 || s.LastError == nil {
			t.Errorf("%d requests, %+v", x.bucket.Calls(buckettest.Get), s)
		}
		x.bucket.Fail(nil)
		x.clock.Advance(loadRetryDelay)
		if next, err := x.readAll(noWait); next != x.end || err != nil {
			t.Errorf("after the outage: stopped at %d: %v", next, err)
		}
	}
}

// failingLocal is a store whose reads take their batches, and then fail.
type failingLocal struct{ *Store }

func (l failingLocal) Read(dst *Result, p record.PartitionID, from, limit record.Offset, maxBytes int, minOne bool) error {
	defer dst.rewind(dst.mark())
	return errors.Join(l.Store.Read(dst, p, from, limit, maxBytes, minOne), ErrDamaged)
}

func TestFailedLocalReadAddsNothingToTieredRecords(t *testing.T) {
	x := newTieredPair(t, 0)
	x.fill(10, 8, 1)
	x.tier(x.end/2, 1<<20)
	log := x.log()
	log.Local = failingLocal{x.s}
	var got, want Result
	if err := errors.Join(log.Read(&got, 0, x.end, 1<<20, true), x.s.Read(&want, localPartition, 0, log.LocalStart, 1<<20, true)); err != nil {
		t.Fatal(err)
	}
	if g, w := slices.Concat(got.Buffers...), slices.Concat(want.Buffers...); !slices.Equal(g, w) || got.Next != want.Next {
		t.Errorf("got %d bytes up to offset %d, want %d up to %d", len(g), got.Next, len(w), want.Next)
	}
	got.Release()
	want.Release()
}

func TestMissingRecordsAreNeverSkipped(t *testing.T) {
	for name, c := range map[string]struct {
		spoil func(x *tieredPair)
		want  error
	}{
		"damaged block":  {func(x *tieredPair) { x.bucket.Damage(x.objects[1].Key, 100) }, ErrDamaged},
		"damaged footer": {func(x *tieredPair) { x.bucket.Damage(x.objects[1].Key, -1) }, ErrDamaged},
		"lost object":    {func(x *tieredPair) { x.bucket.Delete(t.Context(), x.objects[1].Key) }, ErrDamaged},
		"cut object":     {func(x *tieredPair) { x.bucket.Put(t.Context(), x.objects[1].Key, []byte("cut")) }, ErrDamaged},
		"wrong object":   {func(x *tieredPair) { x.objects[1].Key, x.objects[1].Size = x.objects[2].Key, x.objects[2].Size }, ErrDamaged},
		"not yet known":  {func(x *tieredPair) { x.objects = x.objects[:1] }, ErrBucket},
		"gap in index":   {func(x *tieredPair) { x.objects = slices.Delete(x.objects, 1, 2) }, ErrBucket},
	} {
		x := newTieredPair(t, 0)
		x.fill(40, 8, 1)
		x.tier(x.end*3/4, 1000)
		bad := x.objects[1].First
		c.spoil(x)
		for _, noWait := range []bool{true, false} {
			if next, err := x.readAll(noWait); next != bad || !errors.Is(err, c.want) {
				t.Errorf("%s: stopped at %d, want %d: %v", name, next, bad, err)
			}
		}
	}
}

// Read-ahead fetches a damaged block together with intact ones, which must stay readable.
func TestDamageEndsAtItsBlock(t *testing.T) {
	x := newTieredPair(t, 64<<20)
	x.fill(25, 50_000, 1)
	x.tier(x.end, 16<<20)
	o, err := x.log().open(0, false)
	if err != nil {
		t.Fatal(err)
	}
	x.bucket.Damage(o.Key, int(o.blocks[2].pos))
	if next, err := x.readAll(false); next != o.blocks[2].first || !errors.Is(err, ErrDamaged) {
		t.Errorf("stopped at %d, want %d: %v", next, o.blocks[2].first, err)
	}
	if err := x.log().Read(&Result{}, o.blocks[3].first, x.end, 1, true); err != nil {
		t.Errorf("after the damage: %v", err)
	}
}

func TestCacheOnDiskIsUsedAndVerified(t *testing.T) {
	x := newTieredPair(t, 1<<20)
	x.fill(10, 8, 1)
	x.tier(x.end, 1<<20)
	for i, wantGets := range []int{2, 2, 3} {
		x.cold.blocks.Shrink(0)
		if i == 2 {
			writeFile(t, x.cacheFS, "cache/1.block", string(make([]byte, x.cold.Status().CachedBytes)))
		}
		if next, err := x.readAll(false); next != x.end || err != nil || x.bucket.Calls(buckettest.Get) != wantGets {
			t.Errorf("pass %d: stopped at %d after %d requests: %v", i, next, x.bucket.Calls(buckettest.Get), err)
		}
	}
}

func TestIdleBlocksLeaveMemory(t *testing.T) {
	x := newTieredPair(t, 1<<20)
	x.fill(10, 8, 1)
	x.tier(x.end, 1<<20)
	for _, idle := range []time.Duration{coldIdleTimeout - 1, coldIdleTimeout - 1, coldIdleTimeout, 0} {
		if next, err := x.readAll(false); next != x.end || err != nil {
			t.Fatalf("stopped at %d: %v", next, err)
		}
		x.clock.Advance(idle)
		x.cold.EvictIdle()
		if (x.cold.blocks.Size() == 0) != (idle == coldIdleTimeout) {
			t.Errorf("%d bytes are in memory after %s without a read", x.cold.blocks.Size(), idle)
		}
	}
}

// A hanging bucket takes only maxLoads requests, and the timeout or Close ends running and queued loads.
func TestHangingBucket(t *testing.T) {
	for want, end := range map[error]func(*tieredPair){
		ErrBucket: func(x *tieredPair) { x.clock.Advance(loadTimeout) },
		ErrClosed: func(x *tieredPair) { x.cold.Close() },
	} {
		x := newTieredPair(t, 0)
		x.fill(2*maxLoads, 8, 1)
		x.tier(x.end, 1)
		var readers sync.WaitGroup
		x.cold.o.Background = readers.Go
		started := make(chan struct{}, len(x.objects))
		x.bucket.SetFaults(func(buckettest.Call) buckettest.Fault {
			started <- struct{}{}
			return buckettest.Fault{Wait: make(chan struct{})}
		})
		for _, o := range x.objects {
			cold := x.log().Read(&Result{NoWait: true}, o.First, x.end, math.MaxInt, true)
			readers.Go(func() {
				if err := AwaitLoad(cold); !errors.Is(err, want) {
					t.Errorf("offset %d: %v, want %v", o.First, err, want)
				}
			})
		}
		for range maxLoads {
			<-started
		}
		x.cold.mu.Lock()
		if active, queued := len(x.cold.active), len(x.cold.needed); active != maxLoads || queued != len(x.objects)-maxLoads {
			t.Errorf("%d loads are running and %d queued", active, queued)
		}
		x.cold.mu.Unlock()
		end(x)
		readers.Wait()
	}
}
