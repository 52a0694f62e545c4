package store

import (
	"errors"
	"sync"
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store/cache"
)

// Result collects the batches that Read returns. The zero value is ready to use. Reuse a Result
// where possible, since it keeps its memory. Reads add to a Result until Release.
type Result struct {
	// Lasting is set by a caller that may keep the result for a long time. The result then
	// refers to cache memory only for large batches, and only up to a quota. All other batches
	// are copied.
	Lasting bool
	// OnePriority, set by the caller, restricts reads to records with the given Priority.
	OnePriority bool
	Priority    uint8
	// InMemory, set by the caller, forbids file reads: a read stops before the first
	// record on disk, or returns ErrOnDisk if it would start there.
	InMemory bool
	// NoWait, set by the caller, forbids waiting for the bucket: a read stops before the first
	// record that is not cached, or returns ErrCold if it would start there.
	NoWait bool
	// Ahead, set by the caller, is how many bytes of long runs to read ahead, cache
	// space permitting.
	Ahead int
	// MaxBatch, if the caller sets it above 0, is the largest batch that a read with minOne
	// takes in spite of its byte limit. A larger batch is not read; its size is reported in
	// Oversize.
	MaxBatch int
	// Salvage, set by the caller, makes a read stop before a damaged batch, and skip damaged
	// batches that precede its start offset. The read fails only if it can return no batch at
	// all.
	Salvage bool
	// Held, set by a caller that has a Hold, allows reads below the log start offset.
	Held bool
	// Once is set by a caller that will not read as far back again, such as the copy of a replica.
	// Its reads then do not enlarge the cache of recent records.
	Once bool
	// Reader is set by a consumer that may share its partition with others; see Store.KeepUnread.
	Reader ReaderID
	// Mapped, set by the caller, lets Buffers point into mapped files. The caller must pass them only
	// to system calls, or touch them inside mapped.Guard.
	Mapped bool

	// Buffers are the batches' bytes in order, shared and immutable.
	Buffers [][]byte
	// Size is the total length of Buffers.
	Size int
	// Next is the offset at which to continue after the latest read.
	Next record.Offset
	// More reports that the byte limit stopped the latest read before the end.
	More bool
	// Oversize is the size of the batch that the latest read did not take because it exceeded
	// MaxBatch, or 0.
	Oversize int
	// OversizeTime is when that batch was appended, or 0 if it is not in the local store.
	OversizeTime record.LogTime
	// Damaged describes the batch whose checksum ended the latest read; zero if there is none.
	Damaged DamagedBatch
	// Runs are the batches' runs, in order. Pos is meaningless, and Len is the bytes
	// taken from the run.
	Runs []Run

	own    bool   // an internal read, counted separately in Stats
	upload bool   // an internal read for the bucket
	arena  []byte // holds copies and patched headers; replaced when full, never moved
	small  []byte // the first arena, which outlives Release
	open   bool   // the last buffer is arena[start:] and can grow
	start  int
	reads  []*[]byte      // pooled memory
	pieces []*piece       // read cache pieces pinned until Release
	chunks []*cache.Chunk // WAL cache chunks pinned until Release
	quota  *atomic.Int32  // counts pinned chunks, if Lasting is set
	iters  []runIter

	mappings []heldMapping
}

// mark is a position in a result to which it can be rolled back.
type mark struct{ buffers, runs, size int }

// mark ends the last buffer, because bytes that were added to it could not be rolled back or replaced.
func (r *Result) mark() mark {
	r.open = false
	return mark{len(r.Buffers), len(r.Runs), r.Size}
}

func (r *Result) rewind(m mark) {
	r.Buffers, r.Runs, r.Size = r.Buffers[:m.buffers], r.Runs[:m.runs], m.size
	r.open = false
}

// Release frees the buffers and empties the result. Data that was read must not be used
// afterwards.
func (r *Result) Release() {
	for _, b := range r.reads {
		putRead(b)
	}
	for _, p := range r.pieces {
		if r.Lasting {
			p.owner.kept.Add(-1)
		}
		p.release()
	}
	for _, c := range r.chunks {
		c.Release()
	}
	for _, m := range r.mappings {
		m.release()
	}
	clear(r.mappings)
	r.mappings = r.mappings[:0]
	if r.quota != nil {
		r.quota.Add(-int32(len(r.chunks)))
		r.quota = nil
	}
	clear(r.reads)
	clear(r.pieces)
	clear(r.chunks)
	r.pieces, r.chunks = r.pieces[:0], r.chunks[:0]
	clear(r.Buffers)
	r.reads, r.Buffers, r.Runs = r.reads[:0], r.Buffers[:0], r.Runs[:0]
	r.arena, r.open, r.Size, r.Next, r.More = r.small, false, 0, 0, false
	r.Oversize, r.OversizeTime = 0, 0
}

// Batches calls yield for every batch, with the run it belongs to, until yield
// returns false. A batch that lies in two buffers is copied.
func (r *Result) Batches(yield func(run *Run, batch []byte) bool) {
	r.each(func(run *Run, batch, rest []byte) bool { return yield(run, append(batch, rest...)) })
}

// Walk calls fn for every batch, with its run, its header, and its records as stored, perhaps
// compressed. It returns fn's error, or an error for a malformed header. If fn returns
// record.SkipRest, the walk ends without an error.
func (r *Result) Walk(fn func(run *Run, h *record.Header, records []byte) error) error {
	var failed error
	var joined [record.HeaderSize]byte
	r.each(func(run *Run, head, records []byte) bool {
		if records == nil {
			head, records = head[:record.HeaderSize], head[record.HeaderSize:]
		} else {
			n := copy(joined[:], head)
			head, records = joined[:], records[copy(joined[n:], records):]
		}
		h, err := record.ParseHeader(head)
		if err == nil {
			err = fn(run, &h, records)
		}
		failed = err
		return err == nil
	})
	if errors.Is(failed, record.SkipRest) {
		return nil
	}
	return failed
}

// each calls yield for every batch until yield returns false. For a batch that is split over
// two buffers, the argument batch is the patched header and the argument rest is the remainder.
func (r *Result) each(yield func(run *Run, batch, rest []byte) bool) {
	run, left := -1, 0
	for i := 0; i < len(r.Buffers); i++ {
		for b := r.Buffers[i]; len(b) > 0; {
			if left == 0 {
				run++
				left = int(r.Runs[run].Len)
			}
			n, err := record.Size(b)
			if err != nil {
				return
			}
			batch, rest := b[:min(n, len(b)):min(n, len(b))], []byte(nil)
			b = b[len(batch):]
			if len(batch) < n {
				i++
				rest = r.Buffers[i]
			}
			if !yield(&r.Runs[run], batch, rest) {
				return
			}
			left -= n
		}
	}
}

// Mark is a position in a result; see Replace.
type Mark struct{ m mark }

// Mark returns the result's current end.
func (r *Result) Mark() Mark { return Mark{r.mark()} }

// Replace replaces every batch read since the mark with fn's result; nil keeps the
// batch. The returned bytes must not change until Release.
func (r *Result) Replace(since Mark, fn func(batch []byte) ([]byte, error)) error {
	part := Result{Buffers: r.Buffers[since.m.buffers:], Runs: r.Runs[since.m.runs:]}
	buffers, size, run := [][]byte(nil), since.m.size, since.m.runs-1
	var last *Run
	var failed error
	part.each(func(of *Run, batch, rest []byte) bool {
		if of != last {
			last, run = of, run+1
			r.Runs[run].Len = 0
		}
		whole := batch
		if rest != nil {
			whole = append(batch, rest...) // copies, since the slice has no spare capacity
		}
		other, err := fn(whole)
		switch {
		case err != nil:
			failed = err
			return false
		case other != nil:
			buffers = append(buffers, other)
		case rest != nil:
			buffers = append(buffers, batch, rest)
		default:
			buffers = append(buffers, batch)
		}
		if other == nil {
			other = whole
		}
		size += len(other)
		r.Runs[run].Len += uint32(len(other))
		return true
	})
	if failed != nil {
		return failed
	}
	r.Buffers, r.Size, r.open = append(r.Buffers[:since.m.buffers:since.m.buffers], buffers...), size, false
	return nil
}

// grow allocates n bytes from the arena, which starts small and continues in pooled
// buffers.
func (r *Result) grow(n int) []byte {
	if cap(r.arena)-len(r.arena) < n {
		r.open = false
		if r.small == nil && n <= arenaBytes {
			r.small = make([]byte, 0, arenaBytes)
			r.arena = r.small
		} else {
			b := getRead(max(n, readClass))
			r.reads = append(r.reads, b)
			r.arena = (*b)[:0]
		}
	}
	at := len(r.arena)
	r.arena = r.arena[:at+n]
	return r.arena[at:]
}

// headerPatch is how many leading bytes of a batch are rewritten when it is read. They hold the
// base offset, length and epoch.
const headerPatch = 16

// keeps reports whether c is the chunk that the result pinned most recently.
func (r *Result) keeps(c *cache.Chunk) bool {
	return len(r.chunks) > 0 && r.chunks[len(r.chunks)-1] == c
}

// keep adds a reference, until Release, to a chunk that is already held.
func (r *Result) keep(c *cache.Chunk) {
	if r.keeps(c) {
		return
	}
	c.Share()
	r.chunks = append(r.chunks, c)
}

// addShared adds a batch from shared memory. It reports whether the result refers to
// that memory instead of a copy.
func (r *Result) addShared(batch []byte, base record.Offset, epoch record.Epoch) bool {
	if len(batch) <= copyBytes {
		r.addCopy(batch, base, epoch)
		return false
	}
	r.addCopy(batch[:headerPatch], base, epoch)
	r.Buffers = append(r.Buffers, batch[headerPatch:])
	r.Size += len(batch) - headerPatch
	r.open = false
	return true
}

// addCopy copies b, which begins with a batch's header, and patches it.
func (r *Result) addCopy(b []byte, base record.Offset, epoch record.Epoch) {
	dst := r.grow(len(b))
	copy(dst, b)
	patch(dst, base, epoch)
	r.Size += len(b)
	if r.open {
		r.Buffers[len(r.Buffers)-1] = r.arena[r.start:]
		return
	}
	r.open, r.start = true, len(r.arena)-len(b)
	r.Buffers = append(r.Buffers, r.arena[r.start:])
}

// addOwn adds the batch at chunk[at:end], which the result owns. If the parameter joined is
// set, the batch directly follows the last buffer in memory, and that buffer is extended.
func (r *Result) addOwn(chunk []byte, at, end int, joined bool) {
	r.Size += end - at
	r.open = false
	if joined {
		last := &r.Buffers[len(r.Buffers)-1]
		*last = chunk[at-len(*last) : end]
		return
	}
	r.Buffers = append(r.Buffers, chunk[at:end])
}

func patch(batch []byte, base record.Offset, epoch record.Epoch) {
	record.SetBaseOffset(batch, base)
	record.SetEpoch(batch, epoch)
}

// addRun notes that the next n bytes belong to a run.
func (r *Result) addRun(run *Run, n int) {
	if n == 0 {
		return
	}
	r.Runs = append(r.Runs, *run)
	r.Runs[len(r.Runs)-1].Len = uint32(n)
}

// readBuffers keeps buffers for file reads, by size class.
var readBuffers [8]sync.Pool

// readClass is the size of the smallest read buffer. Each further size class is twice as large.
const readClass = 64 << 10

func getRead(n int) *[]byte {
	for i := range readBuffers {
		if size := readClass << i; n <= size {
			if b, ok := readBuffers[i].Get().(*[]byte); ok {
				*b = (*b)[:n]
				return b
			}
			b := make([]byte, n, size)
			return &b
		}
	}
	b := make([]byte, n)
	return &b
}

func putRead(b *[]byte) {
	for i := range readBuffers {
		if cap(*b) == readClass<<i {
			readBuffers[i].Put(b)
			return
		}
	}
}
