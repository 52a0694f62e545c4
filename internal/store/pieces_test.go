package store

import (
	"bytes"
	"errors"
	"sync"
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/testkit/crashfs"
)

// readAll reads a partition from the start, maxBytes at a time, and returns its bytes.
func (x *simple) readAll(tb testing.TB, p record.PartitionID, maxBytes int) []byte {
	tb.Helper()
	var got []byte
	var r Result
	for next := record.Offset(0); next < x.next[p]; next = r.Next {
		r.Release()
		if err := x.s.Read(&r, p, next, x.next[p], maxBytes, true); err != nil {
			tb.Error(err)
			return got
		}
		if r.Next == next {
			tb.Errorf("nothing at offset %d", next)
			return got
		}
		for _, b := range r.Buffers {
			got = append(got, b...)
		}
	}
	r.Release()
	return got
}

// behind opens a store with several files of large, uncached batches of n partitions, and
// returns each partition's expected bytes.
func behind(tb testing.TB, o Options, n int) (*simple, [][]byte) {
	tb.Helper()
	o.WALFileSize, o.TailBytes = 1<<20, 1
	x := openSimple(tb, o)
	want := make([][]byte, n+1)
	for i := range 40 * n {
		p := record.PartitionID(i%n + 1)
		data := testBatch(tb, 3, 7_000+100*(i%17), int64(i))
		record.SetBaseOffset(data, x.next[p])
		record.SetEpoch(data, 5)
		want[p] = append(want[p], data...)
		x.put(3, 7_000+100*(i%17), int64(i), p)
	}
	return x, want
}

// Ten readers for each of six partitions catch up concurrently. They get the written data, and
// the disk is read once, or twice where some readers fall behind.
func TestReadersShare(t *testing.T) {
	x, want := behind(t, Options{FS: crashfs.Direct{FS: crashfs.New()}}, 6)
	defer x.s.Close()
	all := 0
	for _, w := range want {
		all += len(w)
	}
	var step sync.WaitGroup
	for p := record.PartitionID(1); p <= 6; p++ {
		for range 10 {
			step.Go(func() {
				if got := x.readAll(t, p, 100_000); !bytes.Equal(got, want[p]) {
					t.Errorf("partition %d: read %d bytes that are not the %d written", p, len(got), len(want[p]))
				}
			})
		}
	}
	step.Wait()
	// An evicted piece is read a second time for a late reader, but never a third time. The
	// bound has some slack, because files are slightly larger than the batches that they hold.
	if read := x.s.stats.PiecesRead.Load(); read < uint64(all)/2 || read > 2*uint64(all)+uint64(all)/10 {
		t.Errorf("read %d bytes of files for readers of %d", read, all)
	}
	for k, p := range x.s.pieces.byKey {
		if p.users != 0 {
			t.Errorf("the piece at %d of file %d is still in use", k.at, k.f.num)
		}
	}
}

// A sequential reader finds the next pieces already loaded.
func TestReadAhead(t *testing.T) {
	x, want := behind(t, Options{FS: crashfs.New()}, 1)
	defer x.s.Close()
	var r Result
	var got []byte
	ahead := 0
	for next := record.Offset(0); next < x.next[1]; next = r.Next {
		r.Release()
		if err := x.s.Read(&r, 1, next, x.next[1], 50_000, true); err != nil {
			t.Fatal(err)
		}
		for _, b := range r.Buffers {
			got = append(got, b...)
		}
		for x.s.ReadAhead() {
			ahead++
		}
	}
	r.Release()
	if !bytes.Equal(got, want[1]) {
		t.Errorf("read %d bytes that are not the %d written", len(got), len(want[1]))
	}
	if least := len(got) / int(x.s.pieces.size) / 2; ahead < least {
		t.Errorf("%d pieces were read ahead, want %d or more", ahead, least)
	}
}

// Any number of long-lived results leaves most pieces to other readers. Iterating over a result
// yields split batches whole.
func TestLastingResults(t *testing.T) {
	x, want := behind(t, Options{FS: crashfs.New()}, 20)
	defer x.s.Close()
	var held []*Result
	for p := record.PartitionID(1); p <= 20; p++ {
		var batches, walked []byte
		for next := record.Offset(0); next < x.next[p]; {
			r := &Result{Lasting: next%2 == 0}
			if err := x.s.Read(r, p, next, x.next[p], 300_000, true); err != nil {
				t.Fatal(err)
			}
			r.Batches(func(_ *Run, b []byte) bool {
				batches = append(batches, b...)
				return true
			})
			err := r.Walk(func(_ *Run, h *record.Header, records []byte) error {
				walked = append(walked, records...)
				if h.Epoch != 5 || h.BaseOffset < next || h.LastOffset() >= r.Next {
					t.Errorf("the header %+v in a result from %d to %d", h, next, r.Next)
				}
				return nil
			})
			if err != nil {
				t.Fatal(err)
			}
			held, next = append(held, r), r.Next
		}
		if !bytes.Equal(batches, want[p]) || len(walked) != len(batches)-40*record.HeaderSize {
			t.Errorf("partition %d: %d bytes of batches, %d of records, of %d", p, len(batches), len(walked), len(want[p]))
		}
	}
	if n := int(x.s.pieces.kept.Load()); n == 0 || n > x.s.pieces.max/keptShare {
		t.Errorf("%d pieces of %d are held", n, x.s.pieces.max)
	}
	for _, r := range held {
		r.Release()
	}
	if n := x.s.pieces.kept.Load(); n != 0 {
		t.Errorf("%d pieces are held by nobody", n)
	}
}

// TestReadBehindAllocatesNothing guards against allocations on the catch-up read path.
func TestReadBehindAllocatesNothing(t *testing.T) {
	if raceDetector {
		t.Skip("the race detector allocates")
	}
	x, _ := behind(t, Options{FS: crashfs.New()}, 2)
	defer x.s.Close()
	var r Result
	pass := func() {
		for next := record.Offset(0); next < x.next[1]; next = r.Next {
			r.Release()
			if err := x.s.Read(&r, 1, next, x.next[1], 60_000, true); err != nil {
				t.Fatal(err)
			}
		}
		r.Release()
	}
	pass()
	if n := testing.AllocsPerRun(5, pass); n > 0 {
		t.Errorf("%v allocations to catch up", n)
	}
}

// A corrupt batch is never returned, even if other batches of its piece were verified.
func TestPieceDamaged(t *testing.T) {
	x, _ := behind(t, Options{FS: crashfs.New()}, 1)
	defer x.s.Close()
	read := func(limit record.Offset) error {
		var r Result
		defer r.Release()
		return x.s.Read(&r, 1, 0, limit, 200_000, true)
	}
	if err := read(3); err != nil {
		t.Fatal(err)
	}
	p := x.s.pieces.byKey[pieceKey{x.s.files.wal(1), 0}]
	if p == nil {
		t.Fatal("no piece was read")
	}
	p.buf[75_000]++ // within the fourth batch
	if err := read(6); err != nil {
		t.Errorf("reading in front of damage: %v", err)
	}
	if err := read(12); !errors.Is(err, ErrDamaged) {
		t.Errorf("reading damage: %v", err)
	}
}

func TestPieces(t *testing.T) {
	f := &file{}
	c := newPieces(8 * 64 << 10)
	size := c.size
	key := func(n int64) extent { return c.aligned(f, n*size) }
	load := func(n, want int64) *piece {
		t.Helper()
		p, load, _ := c.acquire(key(n), want)
		if p == nil || !load {
			t.Fatalf("piece %d is not to be read", n)
		}
		p.loaded(int(size), nil)
		return p
	}
	if p, _, _ := c.acquire(key(0), size/worthShare-1); p != nil {
		t.Error("a piece of which hardly anything is wanted is read")
	}
	first := load(0, 2)
	if p, load, _ := c.acquire(key(0), 1); p != first || load || !p.wait() {
		t.Error("a piece that is there is not found")
	} else {
		p.release()
	}
	pieces := []*piece{first}
	for n := int64(1); n < maxPieces; n++ {
		pieces = append(pieces, load(n, size))
	}
	if p, _, _ := c.acquire(key(maxPieces), size); p != nil {
		t.Error("there is a piece too many")
	}
	pieces[3].release()
	last := load(maxPieces, size)
	if last != pieces[3] {
		t.Error("the memory of another piece than the one nobody uses was taken")
	}
	if p, _, _ := c.acquire(key(3), size); p != nil {
		t.Error("a piece is read a second time")
	}
	for i, p := range pieces {
		if i != 3 {
			p.release()
		}
	}
	c.forget(f)
	if len(c.byKey) > 0 || len(c.free) != maxPieces-1 {
		t.Errorf("%d pieces are left of a forgotten file, %d free", len(c.byKey), len(c.free))
	}
	last.release()
	last.buf[0] = 1
	if !c.rest() || c.rest() || len(c.free) != c.made {
		t.Errorf("%d pieces of %d are kept without a use", c.made-len(c.free), c.made)
	}
	if memoryIsGivenBack && last.buf[0] != 0 {
		t.Error("the memory was not given back")
	}
}

// The cache soon stops loading pieces when readers need only a small part of each, and resumes
// when more readers share them.
func TestPiecesYield(t *testing.T) {
	c := newPieces(8 * 64 << 10)
	read := func(readers, pieces int) (whole int) {
		for n := range int64(pieces) {
			k := c.aligned(&file{}, n*c.size)
			for range readers {
				p, load, _ := c.acquire(k, c.size/6+1)
				if load {
					whole++
					p.loaded(int(c.size), nil)
				}
				if p != nil {
					p.release()
				}
			}
		}
		return whole
	}
	for _, s := range []struct{ readers, pieces, least, most int }{
		{6, 200, 200, 200},
		{1, 1000, 0, maxPieces + 2*yieldSpan},
		{1, 100, 0, 0},
		{6, 1000, 800, 1000},
		{6, 200, 200, 200},
	} {
		if n := read(s.readers, s.pieces); n < s.least || n > s.most {
			t.Errorf("%d readers of a sixth each: %d of %d pieces read whole, want %d to %d", s.readers, n, s.pieces, s.least, s.most)
		}
	}
}

// Reading the active file does not hide data that is appended to it later.
func TestUnsettled(t *testing.T) {
	x := openSimple(t, Options{FS: crashfs.New(), WALFileSize: 1 << 20, TailBytes: 1})
	defer x.s.Close()
	var want []byte
	for i := range 20 {
		data := testBatch(t, 3, 5_000, int64(i))
		record.SetBaseOffset(data, x.next[1])
		record.SetEpoch(data, 5)
		want = append(want, data...)
		x.put(3, 5_000, int64(i), 1)
		x.put(1, 100, 0, 2) // evicts the previous batch from the tail cache
		if got := x.readAll(t, 1, 1<<20); !bytes.Equal(got, want) {
			t.Fatalf("after %d batches: read %d bytes that are not the %d written", i+1, len(got), len(want))
		}
	}
}

// When a reader fetches several partitions with long runs, only the requested runs are read,
// each once, even if one partition is far ahead. The next runs are read ahead.
func TestLongRuns(t *testing.T) {
	x := openSimple(t, Options{FS: crashfs.Direct{FS: crashfs.New()}, WALFileSize: 1 << 20, TailBytes: 1})
	defer x.s.Close()
	const size, batches = 31_000, 3 // about three quarters of a piece
	var want [3][]byte
	all := 0
	for i := range 40 {
		p := record.PartitionID(i%2 + 1)
		data := testBatch(t, batches, size, int64(i))
		record.SetBaseOffset(data, x.next[p])
		record.SetEpoch(data, 5)
		want[p] = append(want[p], data...)
		x.put(batches, size, int64(i), p)
		all += len(data)
	}
	x.put(1, 100, 0, 3) // evicts the previous batch from the tail cache
	var got [3][]byte
	var r Result
	ahead := 0
	next := [3]record.Offset{}
	read := func(p record.PartitionID) {
		t.Helper()
		r.Release()
		if next[p] == x.next[p] {
			return
		}
		if err := x.s.Read(&r, p, next[p], x.next[p], size*4, true); err != nil {
			t.Fatal(err)
		}
		for _, b := range r.Buffers {
			got[p] = append(got[p], b...)
		}
		if r.More != (r.Next < x.next[p]) {
			t.Errorf("partition %d, up to %d of %d: there is more: %v", p, r.Next, x.next[p], r.More)
		}
		next[p] = r.Next
		for x.s.ReadAhead() {
			ahead++
		}
	}
	for range 12 {
		read(1)
	}
	for next[1] < x.next[1] || next[2] < x.next[2] {
		read(1)
		read(2)
	}
	r.Release()
	for p := 1; p <= 2; p++ {
		if !bytes.Equal(got[p], want[p]) {
			t.Errorf("partition %d: read %d bytes that are not the %d written", p, len(got[p]), len(want[p]))
		}
	}
	if read := int(x.s.stats.PiecesRead.Load()); read < all*9/10 || read > all*11/10 {
		t.Errorf("read %d bytes of files of %d", read, all)
	}
	if ahead < 30 {
		t.Errorf("%d runs were read ahead", ahead)
	}
}

// Result.Ahead extends read-ahead beyond the next run.
func TestReadFurtherAhead(t *testing.T) {
	x := openSimple(t, Options{FS: crashfs.Direct{FS: crashfs.New()}, WALFileSize: 1 << 20, TailBytes: 1})
	defer x.s.Close()
	const size, batches = 31_000, 3 // about three quarters of a piece
	for i := range 40 {
		x.put(batches, size, int64(i), 1)
	}
	x.put(1, 100, 0, 2) // evicts the previous batch from the tail cache
	from := record.Offset(0)
	for _, c := range [...]struct{ ahead, runs int }{{0, 1}, {5 * batches * size, 5}} {
		r := Result{Ahead: c.ahead}
		if err := x.s.Read(&r, 1, from, x.next[1], 4*size, true); err != nil {
			t.Fatal(err)
		}
		from = r.Next
		r.Release()
		runs := 0
		for x.s.ReadAhead() {
			runs++
		}
		if runs != c.runs {
			t.Errorf("%d bytes ahead: %d runs were read, not %d", c.ahead, runs, c.runs)
		}
	}
}
