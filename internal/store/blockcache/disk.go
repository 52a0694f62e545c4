package blockcache

import (
	"errors"
	"io"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// category labels this package's writes for the file system's statistics.
const category vfs.DiskWriteCategory = "polylog-block-cache"

// suffix ends the name of every file of the cache. No other file in its folder is touched.
const suffix = ".block"

// Key names a block of an object.
type Key struct {
	Object string
	Block  int
}

// Disk is the cache. All methods may be called concurrently, and none holds a lock during I/O.
type Disk struct {
	fs  vfs.FS
	dir string
	// sweep deletes the files of an earlier process.
	sweep sync.Once
	// lastFile is the number of the newest file. Numbers are not reused.
	lastFile atomic.Uint64

	mu    sync.Mutex
	files *LRU[Key, file]
}

type file struct {
	number uint64
	size   int
}

// New returns an empty cache of at most limit bytes in a folder. It does no I/O: the first Put
// creates the folder, and the first Put or SetLimit deletes the blocks that it finds there.
func New(fs vfs.FS, dir string, limit int64) *Disk {
	return &Disk{fs: fs, dir: dir, files: NewLRU[Key, file](limit)}
}

// Size returns the bytes in the cache.
func (d *Disk) Size() int64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.files.Size()
}

// Limit returns the most bytes that the cache may hold.
func (d *Disk) Limit() int64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.files.limit
}

// SetLimit changes the limit, and deletes the blocks that exceed it.
func (d *Disk) SetLimit(limit int64) {
	d.sweep.Do(d.deleteOldFiles)
	d.mu.Lock()
	d.files.limit = limit
	removed := d.files.Shrink(limit)
	d.mu.Unlock()
	d.delete(removed)
}

// Has reports whether a block is in the cache. It does no I/O.
func (d *Disk) Has(key Key) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.files.Has(key)
}

// Get returns a block's bytes, which the caller owns, or nil. It reads them into the result of buffer,
// which must have at least the given capacity.
func (d *Disk) Get(key Key, buffer func(capacity int) []byte) []byte {
	d.mu.Lock()
	f, ok := d.files.Get(key)
	d.mu.Unlock()
	if !ok {
		return nil
	}
	data := buffer(f.size)[:f.size]
	if err := d.read(f, data); err != nil {
		d.Remove(key)
		return nil
	}
	return data
}

func (d *Disk) read(f file, data []byte) error {
	r, err := d.fs.Open(d.path(f))
	if err != nil {
		return err
	}
	_, err = io.ReadFull(r, data)
	return errors.Join(err, r.Close())
}

// Put adds a block, and reports whether it could. If the write fails, the disk may be full, so
// the cache gives back half of its space.
func (d *Disk) Put(key Key, data []byte) bool {
	d.sweep.Do(d.deleteOldFiles)
	if int64(len(data)) > d.Limit() {
		return false
	}
	f := file{d.lastFile.Add(1), len(data)}
	err := d.write(f, data)
	var removed []file
	d.mu.Lock()
	if err == nil {
		removed = d.files.Put(key, f, int64(f.size))
	} else {
		removed = append(d.files.Shrink(d.files.Size()/2), f)
	}
	d.mu.Unlock()
	d.delete(removed)
	return err == nil
}

func (d *Disk) delete(files []file) {
	for _, f := range files {
		_ = d.fs.Remove(d.path(f))
	}
}

func (d *Disk) write(f file, data []byte) error {
	if err := d.fs.MkdirAll(d.dir, 0o750); err != nil {
		return err
	}
	w, err := d.fs.Create(d.path(f), category)
	if err != nil {
		return err
	}
	_, err = w.WriteAt(data, 0) // unlike Write, it may not modify the data
	return errors.Join(err, w.Close())
}

// Remove deletes a block, if it is in the cache.
func (d *Disk) Remove(key Key) {
	d.mu.Lock()
	f, ok := d.files.Remove(key)
	d.mu.Unlock()
	if ok {
		_ = d.fs.Remove(d.path(f))
	}
}

func (d *Disk) path(f file) string {
	return d.fs.PathJoin(d.dir, strconv.FormatUint(f.number, 10)+suffix)
}

func (d *Disk) deleteOldFiles() {
	names, _ := d.fs.List(d.dir)
	for _, name := range names {
		if strings.HasSuffix(name, suffix) {
			_ = d.fs.Remove(d.fs.PathJoin(d.dir, name))
		}
	}
}
