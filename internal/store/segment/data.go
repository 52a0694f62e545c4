package segment

import (
	"fmt"
	"hash/crc32"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// category labels this package's writes for the file system's statistics.
const category vfs.DiskWriteCategory = "polylog-segment"

// DataWriter writes a level 1 data file in large sequential writes.
type DataWriter struct {
	path string
	f    vfs.File
	buf  []byte
	off  int64 // file offset of the end of buf
	crc  uint32
	err  error
}

// writeBuffers recycles the buffers of finished writers, because many files are much smaller
// than one buffer.
var writeBuffers = sync.Pool{New: func() any { return new([writeBuffer]byte) }}

// CreateData creates level 1 data file num at path, which must not be in use.
func CreateData(fs vfs.FS, path string, num uint64) (*DataWriter, error) {
	f, err := fs.Create(path, category)
	if err != nil {
		return nil, fmt.Errorf("creating a segment: %w", err)
	}
	f = vfs.NewSyncingFile(f, vfs.SyncingFileOptions{BytesPerSync: bytesPerSync})
	w := &DataWriter{path: path, f: f, buf: header{1, num}.appendTo(writeBuffers.Get().(*[writeBuffer]byte)[:0], dataMagic)}
	w.off = int64(len(w.buf))
	return w, nil
}

// Append adds a body and returns its position in the file. The bytes are copied. Finish reports
// any write error.
func (w *DataWriter) Append(body []byte) uint32 {
	pos := uint32(w.off)
	w.off += int64(len(body))
	w.crc = crc32.Update(w.crc, castagnoli, body)
	for len(body) > 0 {
		n := copy(w.buf[len(w.buf):cap(w.buf)], body)
		w.buf = w.buf[:len(w.buf)+n]
		body = body[n:]
		if len(w.buf) == cap(w.buf) {
			w.flush()
		}
	}
	return pos
}

func (w *DataWriter) flush() {
	if w.err == nil {
		_, w.err = w.f.Write(w.buf)
	}
	w.buf = w.buf[:0]
}

// Size returns the length of the file so far, in bytes.
func (w *DataWriter) Size() int64 { return w.off }

// Finish writes the buffered bytes and syncs the file; the caller must sync the directory. It
// returns the file's length and the checksum of its bodies.
func (w *DataWriter) Finish() (size int64, crc uint32, err error) {
	w.flush()
	writeBuffers.Put((*[writeBuffer]byte)(w.buf[:writeBuffer]))
	w.buf = nil
	err = w.err
	if err == nil {
		err = w.f.Sync()
	}
	if cerr := w.f.Close(); err == nil {
		err = cerr
	}
	if err != nil {
		return 0, 0, fmt.Errorf("writing segment %s: %w", w.path, err)
	}
	return w.off, w.crc, nil
}

// Abort closes the file. The caller must remove it.
func (w *DataWriter) Abort() { _ = w.f.Close() }
