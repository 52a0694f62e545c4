package crashfs

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"unsafe"
)

// Overlapping is Direct with a queue of writes in flight (wal.WriteQueue). They reach the disk page by
// page and complete in any order, so a crash can leave any part of each. Everything happens in Await,
// on the caller's goroutine, and follows from the random source.
//
// A write fails if its result on a real disk would be undefined: it covers bytes of another write in
// flight, or its buffer changes before it completes.
type Overlapping struct {
	Direct
	rng    *rand.Rand
	writes []*queued
}

// NewOverlapping adds a queue to a file system with direct I/O.
func NewOverlapping(d Direct, rng *rand.Rand) *Overlapping { return &Overlapping{Direct: d, rng: rng} }

// queued is a write in flight.
type queued struct {
	f          io.WriterAt
	p, started []byte // the caller's buffer, and its contents at the start
	off        int64
	done       func(error)
}

// Overlaps chooses most commits, whatever their size, because tests have few large ones.
func (o *Overlapping) Overlaps(bool) bool { return o.rng.IntN(8) > 0 }

// Start queues a write.
func (o *Overlapping) Start(f io.WriterAt, p []byte, off int64, done func(error)) {
	for _, w := range o.writes {
		if off < w.off+int64(len(w.p)) && w.off < off+int64(len(p)) {
			done(fmt.Errorf("a write of %d bytes at %d covers one of %d bytes at %d that is in flight", len(p), off, len(w.p), w.off))
			return
		}
	}
	o.writes = append(o.writes, &queued{f: f, p: p, started: alignedCopy(p), off: off, done: done})
}

// Await picks a write in flight, and either completes it or makes one of its pages durable.
func (o *Overlapping) Await(<-chan struct{}) {
	if len(o.writes) == 0 {
		return
	}
	i := o.rng.IntN(len(o.writes))
	w := o.writes[i]
	var err error
	switch {
	case !bytes.Equal(w.p, w.started):
		err = fmt.Errorf("the buffer of a write at %d changed in flight", w.off)
	case o.rng.IntN(3) == 0:
		at := o.rng.IntN(len(w.p)/directPage) * directPage
		_, err = w.f.WriteAt(w.started[at:at+directPage], w.off+int64(at))
		if err == nil {
			return
		}
	default:
		_, err = w.f.WriteAt(w.started, w.off)
	}
	o.writes = slices.Delete(o.writes, i, i+1)
	w.done(err)
}

// alignedCopy returns a copy of p that starts on a page boundary.
func alignedCopy(p []byte) []byte {
	b := make([]byte, len(p)+directPage)
	b = b[-uintptr(unsafe.Pointer(unsafe.SliceData(b)))%directPage:]
	return b[:copy(b, p)]
}
