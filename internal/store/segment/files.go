package segment

import (
	"container/list"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// ErrGone reports a removed file. Its runs have moved, and the caller must look them up
// again.
var ErrGone = errors.New("the file was removed")

// files provides random access to files, and keeps a bounded number of them open. It is safe
// for concurrent use.
type files struct {
	fs  vfs.FS
	max int

	mu    sync.Mutex
	byKey map[string]*handle
	lru   list.List // of *handle without users, the least recently used first
	// generation counts the calls of forget. A file that was being opened during one is not cached.
	generation uint64
}

// handle is an open file. It is closed when the last user is done with it and
// it has been dropped from the table.
type handle struct {
	path    string
	f       vfs.File
	users   int
	dropped bool
	elem    *list.Element // element of files.lru while the handle has no users
}

func newFiles(fs vfs.FS, limit int) *files {
	return &files{fs: fs, max: limit, byKey: map[string]*handle{}}
}

// readAt fills p from offset off. A file that is too short is reported as damaged.
func (c *files) readAt(path string, p []byte, off int64) error {
	h, err := c.acquire(path)
	if err != nil {
		return err
	}
	defer c.release(h)
	n, err := h.f.ReadAt(p, off)
	if n == len(p) {
		return nil
	}
	if err == nil || errors.Is(err, io.EOF) {
		return damaged(path, off+int64(n), "the file ends %d bytes too early", len(p)-n)
	}
	return fmt.Errorf("reading %s at offset %d: %w", path, off, err)
}

func (c *files) acquire(path string) (*handle, error) {
	c.mu.Lock()
	if h := c.byKey[path]; h != nil {
		c.use(h)
		c.mu.Unlock()
		return h, nil
	}
	generation := c.generation
	c.mu.Unlock()
	f, err := c.fs.Open(path)
	if oserror.IsNotExist(err) {
		return nil, fmt.Errorf("%s: %w", path, ErrGone)
	}
	if err != nil {
		return nil, fmt.Errorf("opening %s: %w", path, err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if h := c.byKey[path]; h != nil { // another goroutine opened it first
		_ = f.Close()
		c.use(h)
		return h, nil
	}
	h := &handle{path: path, f: f, users: 1, dropped: c.generation != generation}
	if h.dropped {
		return h, nil
	}
	c.byKey[path] = h
	for len(c.byKey) > c.max && c.lru.Len() > 0 {
		c.drop(c.lru.Front().Value.(*handle))
	}
	return h, nil
}

func (c *files) use(h *handle) {
	h.users++
	if h.elem != nil {
		c.lru.Remove(h.elem)
		h.elem = nil
	}
}

func (c *files) release(h *handle) {
	c.mu.Lock()
	defer c.mu.Unlock()
	h.users--
	if h.users > 0 {
		return
	}
	if h.dropped {
		_ = h.f.Close()
		return
	}
	h.elem = c.lru.PushBack(h)
	if len(c.byKey) > c.max {
		c.drop(c.lru.Front().Value.(*handle))
	}
}

// drop forgets a handle; c.mu is held.
func (c *files) drop(h *handle) {
	delete(c.byKey, h.path)
	h.dropped = true
	if h.elem != nil {
		c.lru.Remove(h.elem)
		h.elem = nil
		_ = h.f.Close()
	}
}

// remove deletes a file. No handle of it may stay cached, since that would keep its disk space.
func (c *files) remove(path string) error {
	c.forget(path)       // Windows cannot delete an open file
	defer c.forget(path) // a reader may have opened it again
	return c.fs.Remove(path)
}

// forget drops a file's handle.
func (c *files) forget(path string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.generation++
	if h := c.byKey[path]; h != nil {
		c.drop(h)
	}
}

func (c *files) close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, h := range c.byKey {
		c.drop(h)
	}
}
