package wal

import (
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store/cache"
)

// writer appends frames to one file through chunks of whole pages. Every write is page-aligned
// and padded with zeros, so that the kernel never has to read a page before changing it. A
// partly filled last page is rewritten with the next frame, and a new chunk starts with a copy
// of that page. A frame never spans chunks.
type writer struct {
	f vfs.File
	// direct is set if f uses direct I/O, where every write is durable.
	direct bool
	// writer.grown is how far the file has ever been written. Writing beyond that offset costs
	// an extent metadata update.
	grown int64
	num   FileNum
	size  int64
	log   uint16
	salt  uint32
	chain uint32

	cache *cache.Cache
	chunk *cache.Chunk // being filled
	from  int          // page-aligned offset in chunk of the next write
	dirty bool         // chunk has unwritten bytes

	// While deferred is set, writes are only listed in extents, and the caller starts them.
	deferred bool
	extents  []extent

	head [headerSize]byte // scratch
}

// extent is whole pages of a chunk, and their offset in the file.
type extent struct {
	pages []byte
	at    int64
}

// offset is where the next frame begins.
func (w *writer) offset() int64 { return w.chunk.Base() + int64(w.chunk.Len()) }

// fits reports whether a frame of n bytes, header included, fits before the space
// reserved for mark and seal.
func (w *writer) fits(n int64) bool { return w.offset()+n <= w.size-endRoom }

// filler returns the body size of a frame that would end on a page boundary, or -1 if the last frame does.
func (w *writer) filler() int {
	at := w.offset()
	if at%pageSize == 0 {
		return -1
	}
	return int(roundUp(at+headerSize) - at - headerSize)
}

// start makes the writer begin at offset 0 of the file w.f.
func (w *writer) start(h *fileHeader) error {
	w.num, w.size, w.log, w.salt, w.chain = h.num, h.size, h.log, h.salt, h.salt
	w.enter(0, headerSize)
	h.encode(&w.head)
	return w.put(w.head[:])
}

// enter starts a new chunk of at least need bytes at a page-aligned file offset.
func (w *writer) enter(base int64, need int) {
	old := w.chunk
	w.chunk, w.from, w.dirty = w.cache.Begin(uint64(w.num), base, need), 0, false
	if old != nil {
		old.Release()
	}
}

// frame appends a frame and returns where its body begins.
func (w *writer) frame(f *Frame, sequence, durable uint64) (int64, error) {
	size := f.size()
	w.chain = f.chained(w.chain)
	h := header{
		log: w.log, kind: f.Kind, entryKind: f.EntryKind, length: uint32(size), file: w.num,
		sequence: sequence, durable: durable, index: f.Index, term: f.Term, group: f.Group, chain: w.chain,
	}
	h.encode(&w.head, w.salt)
	if err := w.room(headerSize + size); err != nil {
		return 0, err
	}
	at := w.offset() + headerSize
	w.add(w.head[:])
	from := 0
	for i := range f.Splices {
		s := &f.Splices[i]
		w.add(f.Body[from:s.At])
		w.add(s.Bytes)
		from = s.At
	}
	w.add(f.Body[from:])
	f.Chunk = w.chunk
	return at, nil
}

// chained extends the checksum chain over the body, using precomputed checksums where
// available.
func (f *Frame) chained(chain uint32) uint32 {
	if len(f.Splices) == 0 && len(f.Body) >= sumAhead {
		return record.Combine(chain, f.sum, len(f.Body))
	}
	from := 0
	for i := range f.Splices {
		s := &f.Splices[i]
		chain = record.Combine(checksum(chain, f.Body[from:s.At]), s.Sum, len(s.Bytes))
		from = s.At
	}
	return checksum(chain, f.Body[from:])
}

// room ensures that the current chunk has room for the next n bytes and is not evicted.
func (w *writer) room(n int) error {
	old := w.chunk
	if old.Fits(n) {
		return nil
	}
	whole := old.Len() &^ (pageSize - 1)
	if w.dirty && whole > w.from {
		if err := w.write(whole); err != nil {
			return err
		}
	}
	rest, dirty := old.Buffer()[whole:old.Len()], w.dirty
	old.Share() // keep the old chunk until its last page is copied
	w.enter(old.Base()+int64(whole), len(rest)+n)
	w.add(rest)
	w.dirty = dirty && len(rest) > 0
	old.Release()
	return nil
}

// add copies p into the chunk, which has room for it.
func (w *writer) add(p []byte) {
	w.chunk.Append(p)
	w.dirty = true
}

func (w *writer) put(p []byte) error {
	if err := w.room(len(p)); err != nil {
		return err
	}
	w.add(p)
	return nil
}

// flush writes the chunk's unwritten bytes to the file. They are not durable before sync.
func (w *writer) flush() error {
	if !w.dirty {
		return nil
	}
	n := w.chunk.Len()
	end := w.ahead(roundUp(n))
	clear(w.chunk.Buffer()[n:end])
	if err := w.write(end); err != nil {
		return err
	}
	w.from, w.dirty = n&^(pageSize-1), false
	return nil
}

// write writes the chunk's pages up to end.
func (w *writer) write(end int) error {
	c := w.chunk
	e := extent{c.Buffer()[w.from:end], c.Base() + int64(w.from)}
	if w.deferred {
		w.extents = append(w.extents, e)
	} else if _, err := w.f.WriteAt(e.pages, e.at); err != nil {
		return err
	}
	w.grown = max(w.grown, c.Base()+int64(end))
	return nil
}

// ahead returns the chunk offset at which a write should end. If a small write goes to disk
// blocks that were never written, it is padded with zeros, so that the following writes need no
// extent metadata update.
func (w *writer) ahead(end int) int {
	c := w.chunk
	if at := c.Base() + int64(end); at > w.grown && c.Len()-w.from < aheadBelow && !w.deferred {
		to := min((at+aheadBytes-1)/aheadBytes*aheadBytes, w.size)
		end = max(end, min(int(to-c.Base()), len(c.Buffer())))
	}
	return end
}

// sync writes the chunk's unwritten bytes, and returns once all written bytes are durable.
func (w *writer) sync() error {
	if err := w.flush(); err != nil || w.direct {
		return err
	}
	return w.f.SyncData()
}

// seal returns the pages containing the seal frame and their file offset, to be written
// once the next file is in place. The buffer must be flushed.
func (w *writer) seal(sequence uint64) (pages []byte, at int64) {
	h := header{log: w.log, kind: KindSeal, file: w.num, sequence: sequence, durable: sequence - 1, chain: w.chain}
	h.encode(&w.head, w.salt)
	rest := w.chunk.Buffer()[w.from:w.chunk.Len()]
	pages = cache.Aligned(roundUp(len(rest) + headerSize))
	copy(pages[copy(pages, rest):], w.head[:])
	return pages, w.chunk.Base() + int64(w.from)
}

// roundUp returns the next page boundary.
func roundUp[T int | int64](n T) T { return (n + pageSize - 1) &^ (pageSize - 1) }
