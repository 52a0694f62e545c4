package store

import (
	"bytes"
	"path"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/record"
)

// Cached records whose run metadata is no longer in memory are still served from the cache,
// after a lookup in their file's index. Lowering the cache limit frees the records, and freeing
// a file evicts its records.
func TestCache(t *testing.T) {
	x := openSimple(t, Options{FS: vfs.NewMem(), WALFileSize: 256 << 10, TailBytes: 64 << 10})
	defer x.s.Close()
	x.s.SetCache(4 << 20)
	for i := range 300 {
		x.put(5, 1000, int64(i+1), 1, 2)
		x.growCache()
	}
	x.checkpoint()
	x.checkpoint() // frees the runs of files finalized by the first checkpoint
	if u := x.s.Usage(); u.Tail < 300*5000 || u.Tail > 4<<20 {
		t.Fatalf("%d bytes are in memory", u.Tail)
	}
	shed := 0
	for _, s := range x.s.partitions.get(1).chains[0].spans {
		if s.mem == nil {
			shed++
		}
	}
	if shed == 0 {
		t.Fatal("all runs are still in memory: the index is not asked")
	}
	files := x.s.stats.FileReads.Load()
	all := x.readAll(t, 1, 40<<10)
	if n := x.s.stats.FileReads.Load() - files; n != 0 {
		t.Errorf("%d bytes were read from files", n)
	}
	if lent := x.s.cache.Lent(); lent != 0 {
		t.Errorf("%d bytes are lent after all was read", lent)
	}

	x.s.SetCache(0)
	if u := x.s.Usage(); u.Tail > 128<<10 {
		t.Errorf("%d bytes are in memory, though the cache is to be small", u.Tail)
	}
	if again := x.readAll(t, 1, 40<<10); !bytes.Equal(again, all) {
		t.Error("the files have something else than the memory had")
	}
	if x.s.stats.FileReads.Load() == files {
		t.Error("nothing was read from files")
	}

	x.s.SetCache(4 << 20)
	for i := range 300 {
		x.put(5, 1000, int64(i+1), 3)
		x.growCache()
	}
	x.s.DropPartition(0, x.last, 3)
	x.checkpoint()
	x.checkpoint()
	if u := x.s.Usage(); u.Tail > 600<<10 {
		t.Errorf("%d bytes are in memory after their partition is gone", u.Tail)
	}
}

// After a consumer has had to read from files, the next consumer with the same lag is served
// from the cache, even without GrowCache, unless the lag exceeds the cache's limit.
func TestCacheReachesBack(t *testing.T) {
	for limit, want := range map[int64]bool{4 << 20: true, 1 << 20: false} {
		x := openSimple(t, Options{FS: vfs.NewMem(), WALFileSize: 256 << 10, TailBytes: 64 << 10})
		x.s.SetCache(limit)
		fromMemory := func(p record.PartitionID) bool {
			for i := range 1500 {
				x.put(1, 900, int64(i+1), p)
			}
			before := x.s.stats.FileReads.Load()
			x.readAll(t, p, 40<<10)
			return x.s.stats.FileReads.Load() == before
		}
		if first, second := fromMemory(1), fromMemory(2); first || second != want {
			t.Errorf("limit %d: from memory the first time %v, the second %v", limit, first, second)
		}
		x.s.Close()
	}
}

// Copying a replica reads old files once, which must not make producers pay for a larger cache.
func TestSingleReadDoesNotEnlargeTheCache(t *testing.T) {
	x := openSimple(t, Options{FS: vfs.NewMem(), WALFileSize: 256 << 10, TailBytes: 64 << 10})
	defer x.s.Close()
	x.s.SetCache(4 << 20)
	fill := func(p record.PartitionID) {
		for i := range 1500 {
			x.put(1, 900, int64(i+1), p)
		}
	}
	fill(1)
	res := Result{Once: true}
	err := x.s.Read(&res, 1, 0, 1, 1<<10, true)
	res.Release()
	if err != nil || x.s.stats.FileReads.Load() == 0 {
		t.Fatalf("the first record was not read from a file: %v", err)
	}
	fill(2)
	if u := x.s.Usage(); u.Tail > 128<<10 {
		t.Errorf("the cache has grown to %d bytes", u.Tail)
	}
}

func (x *simple) growCache() {
	for x.s.GrowCache() {
	}
}

// A rewrite reads cached records from memory and caches its output, so that neither the rewrite
// nor later readers read the files. The files hold the same bytes as the cache, and the output
// is evicted when its file is freed.
func TestRewriteStaysCached(t *testing.T) {
	fs := &countedReads{FS: vfs.NewMem()}
	x := openSimple(t, Options{FS: fs, WALFileSize: 256 << 10, TailBytes: 64 << 10, Rewriting: Rewriting{MinFiles: 2}})
	defer x.s.Close()
	x.s.SetCache(16 << 20)
	for i := range 600 {
		x.put(2, 1000, int64(i+1), 1)
		x.put(2, 1000, int64(i+1), 2)
		x.growCache()
	}
	x.checkpoint()
	x.checkpoint()
	before := x.readAll(t, 1, 40<<10)
	for did := true; did; x.growCache() {
		var err error
		if did, err = x.s.Rewrite(16 << 10); err != nil {
			t.Fatal(err)
		}
	}
	x.checkpoint()
	u := x.s.Usage()
	if u.SegmentBytes < 1<<20 {
		t.Fatalf("only %d bytes were rewritten", u.SegmentBytes)
	}
	if !bytes.Equal(x.readAll(t, 1, 40<<10), before) {
		t.Error("the cache has other records after the rewrite")
	}
	if n := fs.bytes.Load(); n != 0 {
		t.Errorf("%d bytes were read from data files", n)
	}
	if u.Tail > 3<<20 {
		t.Errorf("%d bytes are cached for 2.4 MB of records: the old files are still there", u.Tail)
	}

	x.s.DropPartition(0, x.last, 2)
	x.s.SetCache(u.Tail / 2)
	if !bytes.Equal(x.readAll(t, 1, 40<<10), before) || fs.bytes.Load() == 0 {
		t.Errorf("with half of the cache: other records, or %d bytes from files", fs.bytes.Load())
	}
	x.s.DropPartition(0, x.last, 1)
	x.checkpoint()
	x.checkpoint()
	if u := x.s.Usage(); u.Tail > 300<<10 || u.SegmentBytes > 0 {
		t.Errorf("%d bytes are cached and %d in segments after all is deleted", u.Tail, u.SegmentBytes)
	}
}

// countedReads counts the bytes that are read from WAL and level 1 data files.
type countedReads struct {
	vfs.FS
	bytes atomic.Int64
}

func (fs *countedReads) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	f, err := fs.FS.Open(name, opts...)
	if ext := path.Ext(name); err != nil || ext != ".wal" && ext != ".seg" {
		return f, err
	}
	return countedFile{f, &fs.bytes}, nil
}

type countedFile struct {
	vfs.File
	bytes *atomic.Int64
}

func (f countedFile) ReadAt(p []byte, off int64) (int, error) {
	f.bytes.Add(int64(len(p)))
	return f.File.ReadAt(p, off)
}

// Long-lived results (Result.Lasting) pin cache chunks only for large batches, and only a few
// chunks.
func TestLastingResultsPinLittle(t *testing.T) {
	x := openSimple(t, Options{FS: vfs.NewMem()})
	defer x.s.Close()
	x.put(1, 1000, 1, 1)
	x.put(1, keptBytes, 2, 2)
	pins := func(r *Result, p record.PartitionID) int {
		t.Helper()
		r.Lasting = true
		if err := x.s.Read(r, p, 0, 1, 1, true); err != nil || r.Size == 0 {
			t.Fatalf("%d bytes: %v", r.Size, err)
		}
		return len(r.chunks)
	}
	if pins(new(Result), 1) != 0 {
		t.Error("a small batch pins its chunk")
	}
	results := make([]Result, 2*maxKeptChunks)
	for range 2 { // Release restores the quota
		pinned := 0
		for i := range results {
			pinned += pins(&results[i], 2)
		}
		if pinned != maxKeptChunks {
			t.Errorf("%d results pin a chunk", pinned)
		}
		for i := range results {
			results[i].Release()
		}
	}
}
