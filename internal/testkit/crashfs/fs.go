// Package crashfs is an in-memory file system for tests. It simulates machine crashes
// by losing unsynced data at byte granularity, deterministically from a seed.
//
// Pebble's crashable MemFS loses 4 KiB blocks and directory entries in any order. No
// journaling file system loses a file's creation but keeps a later one in the same
// directory, and Pebble itself relies on that. Here a prefix of each directory's
// changes survives. Any part of an unsynced write may survive, independently of earlier
// writes.
package crashfs

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// FS is a file system. All methods may be called concurrently.
type FS struct {
	mu       sync.Mutex
	root     *node
	locks    map[string]bool
	quota    int64
	hidden   bool // the quota was set by SetHiddenQuota
	pages    int64
	failSync bool
}

var _ vfs.FS = (*FS)(nil)

// node is a file or a directory.
type node struct {
	// For a directory: its current entries, its synced entries, and the changes between the
	// two.
	names, durable map[string]*node
	moves          []move

	// For a file: its current contents, its synced contents, and the writes between the two.
	data, synced []byte
	writes       []write
	reserved     int64 // bytes allocated beyond data
}

// move is a change to a directory: a file was created (move.from is ""), renamed, or removed
// (move.to is "").
type move struct {
	from, to string
	n        *node
}

func (m move) apply(names map[string]*node) {
	delete(names, m.from)
	if m.to != "" {
		names[m.to] = m.n
	}
}

// write is one unsynced write: the bytes and their file offset.
type write struct {
	off  int64
	data []byte
}

func newDir() *node { return &node{names: map[string]*node{}, durable: map[string]*node{}} }

func (n *node) isDir() bool { return n.names != nil }

// move changes a directory.
func (n *node) move(m move) {
	m.apply(n.names)
	n.moves = append(n.moves, m)
}

// New returns an empty file system.
func New() *FS { return &FS{root: newDir(), locks: map[string]bool{}} }

// SetQuota sets the disk's capacity in bytes; 0 means unlimited.
func (fs *FS) SetQuota(bytes int64) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	fs.quota, fs.hidden = bytes, false
}

// SetHiddenQuota emulates a btrfs quota: GetDiskUsage does not show it, and overwrites
// need free space too.
func (fs *FS) SetHiddenQuota(bytes int64) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	fs.quota, fs.hidden = bytes, true
}

// WholePages makes WriteAt refuse writes that are not aligned to size, as direct I/O does.
func (fs *FS) WholePages(size int64) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	fs.pages = size
}

// FailSyncs makes every file sync fail and, as the kernel does, marks the unsynced data as
// clean.
func (fs *FS) FailSyncs(on bool) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	fs.failSync = on
}

func pathError(op, name string, err error) error { return &os.PathError{Op: op, Path: name, Err: err} }

// split splits a path into its directory components and its last element.
func split(name string) (dirs []string, last string) {
	name = strings.Trim(path.Clean("/"+name), "/")
	if name == "" {
		return nil, ""
	}
	parts := strings.Split(name, "/")
	return parts[:len(parts)-1], parts[len(parts)-1]
}

// dir returns the directory that contains the given path, and the path's last element, which is
// "" for the root. As with all helpers that take a path, the caller holds fs.mu.
func (fs *FS) dir(name string) (*node, string, error) {
	dirs, last := split(name)
	d := fs.root
	for _, part := range dirs {
		d = d.names[part]
		if d == nil || !d.isDir() {
			return nil, "", os.ErrNotExist
		}
	}
	return d, last, nil
}

func (fs *FS) find(name string) (*node, error) {
	d, last, err := fs.dir(name)
	if err != nil || last == "" {
		return d, err
	}
	if n := d.names[last]; n != nil {
		return n, nil
	}
	return nil, os.ErrNotExist
}

// Create creates a file, replacing any file of that name.
func (fs *FS) Create(name string, _ vfs.DiskWriteCategory) (vfs.File, error) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	return fs.create(name)
}

func (fs *FS) create(name string) (vfs.File, error) {
	d, last, err := fs.dir(name)
	if err != nil {
		return nil, pathError("create", name, err)
	}
	n := &node{}
	d.move(move{to: last, n: n})
	return &file{fs: fs, n: n, name: last}, nil
}

// Link gives a file a second name.
func (fs *FS) Link(from, to string) error {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	n, err := fs.find(from)
	if err != nil {
		return pathError("link", from, err)
	}
	d, last, err := fs.dir(to)
	if err != nil {
		return pathError("link", to, err)
	}
	if d.names[last] != nil {
		return pathError("link", to, os.ErrExist)
	}
	d.move(move{to: last, n: n})
	return nil
}

// Open opens a file or directory.
func (fs *FS) Open(name string, _ ...vfs.OpenOption) (vfs.File, error) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	return fs.open(name)
}

func (fs *FS) open(name string) (vfs.File, error) {
	n, err := fs.find(name)
	if err != nil {
		return nil, pathError("open", name, err)
	}
	return &file{fs: fs, n: n, name: path.Base(name)}, nil
}

// OpenReadWrite opens a file, creating it if it is missing.
func (fs *FS) OpenReadWrite(name string, _ vfs.DiskWriteCategory, _ ...vfs.OpenOption) (vfs.File, error) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	f, err := fs.open(name)
	if errors.Is(err, os.ErrNotExist) {
		return fs.create(name)
	}
	return f, err
}

// OpenDir opens a directory to sync it.
func (fs *FS) OpenDir(name string) (vfs.File, error) { return fs.Open(name) }

// Remove removes a file or an empty directory.
func (fs *FS) Remove(name string) error {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	d, last, err := fs.dir(name)
	if err == nil && d.names[last] == nil {
		err = os.ErrNotExist
	}
	if err == nil && len(d.names[last].names) > 0 {
		err = syscall.ENOTEMPTY
	}
	if err != nil {
		return pathError("remove", name, err)
	}
	d.move(move{from: last})
	return nil
}

// RemoveAll removes the named file or directory tree.
func (fs *FS) RemoveAll(name string) error {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	if d, last, err := fs.dir(name); err == nil && d.names[last] != nil {
		d.move(move{from: last})
	}
	return nil
}

// Rename renames a file within one directory. It fails across directories, because this file
// system cannot make that atomic.
func (fs *FS) Rename(from, to string) error {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	return fs.rename(from, to)
}

func (fs *FS) rename(from, to string) error {
	d, old, err := fs.dir(from)
	if err == nil && d.names[old] == nil {
		err = os.ErrNotExist
	}
	if err != nil {
		return pathError("rename", from, err)
	}
	d2, last, err := fs.dir(to)
	if err == nil && d2 != d {
		err = syscall.EXDEV
	}
	if err != nil {
		return pathError("rename", to, err)
	}
	d.move(move{old, last, d.names[old]})
	return nil
}

// ReuseForWrite renames a file and opens it.
func (fs *FS) ReuseForWrite(from, to string, _ vfs.DiskWriteCategory) (vfs.File, error) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	if err := fs.rename(from, to); err != nil {
		return nil, err
	}
	return fs.open(to)
}

// MkdirAll creates a directory and its missing parents.
func (fs *FS) MkdirAll(name string, _ os.FileMode) error {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	dirs, last := split(name)
	d := fs.root
	for _, part := range append(dirs, last) {
		if part == "" {
			continue
		}
		if d.names[part] == nil {
			d.move(move{to: part, n: newDir()})
		}
		d = d.names[part]
		if !d.isDir() {
			return pathError("mkdir", name, syscall.ENOTDIR)
		}
	}
	return nil
}

// Lock locks a name until it is unlocked, or the machine crashes.
func (fs *FS) Lock(name string) (io.Closer, error) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	if fs.locks[name] {
		return nil, fmt.Errorf("lock %s: %w", name, syscall.EAGAIN)
	}
	if _, err := fs.find(name); err != nil {
		if _, err := fs.create(name); err != nil {
			return nil, err
		}
	}
	fs.locks[name] = true
	return &lock{fs, name}, nil
}

type lock struct {
	fs   *FS
	name string
}

func (l *lock) Close() error {
	l.fs.mu.Lock()
	defer l.fs.mu.Unlock()
	delete(l.fs.locks, l.name)
	return nil
}

// List returns the names in a directory, sorted.
func (fs *FS) List(name string) ([]string, error) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	n, err := fs.find(name)
	if err == nil && !n.isDir() {
		err = syscall.ENOTDIR
	}
	if err != nil {
		return nil, pathError("list", name, err)
	}
	return slices.Sorted(maps.Keys(n.names)), nil
}

// Stat describes a file or directory.
func (fs *FS) Stat(name string) (vfs.FileInfo, error) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	n, err := fs.find(name)
	if err != nil {
		return nil, pathError("stat", name, err)
	}
	return info{path.Base(name), int64(len(n.data)), n.isDir()}, nil
}

// PathBase is path.Base.
func (fs *FS) PathBase(p string) string { return path.Base(p) }

// PathJoin is path.Join.
func (fs *FS) PathJoin(elem ...string) string { return path.Join(elem...) }

// PathDir is path.Dir.
func (fs *FS) PathDir(p string) string { return path.Dir(p) }

// Unwrap returns nil: there is nothing below.
func (fs *FS) Unwrap() vfs.FS { return nil }

// GetDiskUsage reports the quota, or a large disk if the quota is unset or hidden.
func (fs *FS) GetDiskUsage(string) (vfs.DiskUsage, error) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	total, used := fs.quota, fs.root.allocated()
	if total == 0 || fs.hidden {
		total = 1 << 40
	}
	return vfs.DiskUsage{AvailBytes: uint64(max(0, total-used)), TotalBytes: uint64(total), UsedBytes: uint64(used)}, nil
}

func (n *node) allocated() int64 {
	sum := n.size()
	for _, child := range n.names {
		sum += child.allocated()
	}
	return sum
}

func (n *node) size() int64 { return max(int64(len(n.data)), n.reserved) }

// room returns ENOSPC if growing a file to size, by writing the given number of bytes,
// would exceed the quota.
func (fs *FS) room(n *node, size, written int64) error {
	grow := size - n.size()
	if fs.hidden {
		grow = max(grow, written)
	}
	if fs.quota > 0 && grow > 0 && fs.root.allocated()+grow > fs.quota {
		return syscall.ENOSPC
	}
	return nil
}
