package osfs

import (
	"crypto/rand"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/windows"
)

// Windows differs from POSIX in three ways that matter to a log:
//
//   - A file can be renamed or deleted only if every handle was opened with FILE_SHARE_DELETE,
//     which package os omits. So this file opens all handles itself.
//   - Except on recent NTFS, a deleted file keeps its name until its last handle closes, and the name
//     can be neither opened nor created. So Remove first renames the file to a name that List hides.
//   - Virus scanners and indexers open files briefly, and no open file can be replaced. So an
//     operation that fails for such a reason is retried.

const (
	// removedPrefix starts the name of a file that was removed, but may still be open.
	removedPrefix = ".removed-"
	// busyTime is how long an operation waits for another handle to close, and busyPause is the
	// time between its tries.
	busyTime  = 5 * time.Second
	busyPause = 10 * time.Millisecond
)

// whileBusy repeats do while it fails with one of the given errors, for at most busyTime.
func whileBusy(do func() error, busy ...error) error {
	for started := time.Now(); ; time.Sleep(busyPause) {
		err := do()
		if !slices.Contains(busy, err) || time.Since(started) > busyTime {
			return err
		}
	}
}

// openShared opens a file or folder so that it can be renamed and deleted meanwhile. access and
// disposition are the arguments of CreateFile.
func openShared(name string, access, disposition, flags uint32) (*os.File, error) {
	const share = windows.FILE_SHARE_READ | windows.FILE_SHARE_WRITE | windows.FILE_SHARE_DELETE
	var handle windows.Handle
	path, err := windows.UTF16PtrFromString(name)
	if err == nil {
		err = whileBusy(func() (err error) {
			handle, err = windows.CreateFile(path, access, share, nil, disposition, windows.FILE_ATTRIBUTE_NORMAL|flags, 0)
			return err
		}, windows.ERROR_SHARING_VIOLATION)
	}
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: name, Err: err}
	}
	return os.NewFile(uintptr(handle), name), nil
}

// orFolder is the flag of CreateFile that allows a name to be a folder's.
const orFolder = windows.FILE_FLAG_BACKUP_SEMANTICS

func openFile(name string, access, disposition, flags uint32, opts []vfs.OpenOption) (vfs.File, error) {
	f, err := openShared(name, access, disposition, flags)
	if err != nil {
		return nil, err
	}
	for _, opt := range opts {
		opt.Apply(file{f})
	}
	return file{f}, nil
}

// Open implements vfs.FS.
func (system) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	return openFile(name, windows.GENERIC_READ, windows.OPEN_EXISTING, orFolder, opts)
}

// OpenReadWrite implements vfs.FS.
func (system) OpenReadWrite(name string, _ vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	return openFile(name, windows.GENERIC_READ|windows.GENERIC_WRITE, windows.OPEN_ALWAYS, 0, opts)
}

// Create implements vfs.FS. It removes an existing file, whose other names and handles keep their content.
func (s system) Create(name string, _ vfs.DiskWriteCategory) (vfs.File, error) {
	for {
		f, err := openFile(name, windows.GENERIC_READ|windows.GENERIC_WRITE, windows.CREATE_NEW, 0, nil)
		if !errors.Is(err, fs.ErrExist) {
			return f, err
		}
		if err := s.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
	}
}

// ReuseForWrite implements vfs.FS.
func (s system) ReuseForWrite(from, to string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if err := s.Rename(from, to); err != nil {
		return nil, err
	}
	return s.OpenReadWrite(to, c)
}

// OpenDir implements vfs.FS.
func (system) OpenDir(name string) (vfs.File, error) {
	f, err := openShared(name, windows.GENERIC_READ, windows.OPEN_EXISTING, orFolder)
	if err != nil {
		return nil, err
	}
	return folder{file{f}}, nil
}

// Rename implements vfs.FS. It fails if the target stays open for busyTime.
func (system) Rename(from, to string) error {
	if err := move(from, to, windows.MOVEFILE_REPLACE_EXISTING|windows.MOVEFILE_WRITE_THROUGH); err != nil {
		return &os.LinkError{Op: "rename", Old: from, New: to, Err: err}
	}
	return nil
}

func move(from, to string, flags uint32) error {
	source, err := windows.UTF16PtrFromString(from)
	if err != nil {
		return err
	}
	target, err := windows.UTF16PtrFromString(to)
	if err != nil {
		return err
	}
	return whileBusy(func() error { return windows.MoveFileEx(source, target, flags) },
		windows.ERROR_SHARING_VIOLATION, windows.ERROR_ACCESS_DENIED) // an open target gives the latter
}

// Remove implements vfs.FS.
func (system) Remove(name string) error {
	if i, err := os.Lstat(name); err != nil || i.IsDir() {
		return os.Remove(name)
	}
	hidden := filepath.Join(filepath.Dir(name), removedPrefix+rand.Text())
	if err := move(name, hidden, 0); err != nil {
		return &fs.PathError{Op: "remove", Path: name, Err: err}
	}
	_ = os.Remove(hidden) // the name is gone, and List tries again
	return nil
}

// RemoveAll implements vfs.FS. It does not follow links.
func (s system) RemoveAll(name string) error {
	i, err := os.Lstat(name)
	if err == nil && i.IsDir() {
		var entries []string
		entries, err = s.List(name)
		for _, entry := range entries {
			err = errors.Join(err, s.RemoveAll(filepath.Join(name, entry)))
		}
		if err != nil {
			return err
		}
	}
	if err := s.Remove(name); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// List implements vfs.FS. It deletes the files that a crash has left in the middle of Remove.
func (s system) List(dir string) ([]string, error) {
	names, err := s.FS.List(dir)
	return slices.DeleteFunc(names, func(name string) bool {
		removed := strings.HasPrefix(name, removedPrefix)
		if removed {
			_ = os.Remove(filepath.Join(dir, name)) // fails for a file that waits for its last handle to close
		}
		return removed
	}), err
}

// Lock implements vfs.FS. The lock is a handle that shares nothing, which Windows closes when the process ends.
// As on other systems, a failure to create the file is a PathError, and a lock that is held is not.
func (s system) Lock(name string) (io.Closer, error) {
	lock, err := s.FS.Lock(name)
	if err != nil && !errors.Is(err, windows.ERROR_SHARING_VIOLATION) {
		return nil, &fs.PathError{Op: "open", Path: name, Err: err}
	}
	return lock, err
}
