package store

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"syscall"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/lib/syserr"
	"github.com/polylog-mq/polylog/internal/store/checkpoint"
)

// Names of the files and folders in the data directory.
const (
	lockName    = "LOCK"
	ballastName = "BALLAST"
	walName     = "wal"
	segmentName = "segment"
	stateName   = "checkpoint"

	dirMode = 0o755
)

const category vfs.DiskWriteCategory = "polylog-store"

// claim creates the data directory if need be, locks it, and checks that this
// version can read it. It returns the lock and the directory's data format.
func claim(o *Options) (io.Closer, uint32, error) {
	if err := makePath(o.FS, o.Dir); err != nil {
		return nil, 0, dirError(o.Dir, err)
	}
	lock, err := lockDir(o.FS, o.Dir)
	if err != nil {
		return nil, 0, err
	}
	version, err := checkFormat(o)
	if err == nil {
		err = makeDirs(o)
	}
	if err != nil {
		return nil, 0, errors.Join(dirError(o.Dir, err), lock.Close())
	}
	return lock, version, nil
}

func lockDir(files vfs.FS, dir string) (io.Closer, error) {
	lock, err := files.Lock(files.PathJoin(dir, lockName))
	if err == nil {
		return lock, nil
	}
	// Failing to create the file gives a PathError. A held lock gives some other,
	// system-specific error.
	var path *fs.PathError
	if !errors.As(err, &path) && !syserr.Is(err, syscall.EROFS) {
		return nil, fmt.Errorf("%s: %w", dir, ErrLocked)
	}
	return nil, dirError(dir, err)
}

// dirError adds the directory to err, and ErrReadOnly if it is not writable.
func dirError(dir string, err error) error {
	if syserr.Is(err, syscall.EROFS) || oserror.IsPermission(err) {
		return fmt.Errorf("%s: %w: %w", dir, ErrReadOnly, err)
	}
	return fmt.Errorf("opening the data directory %s: %w", dir, err)
}

func makeDirs(o *Options) error {
	for _, name := range [...]string{walName, segmentName, stateName} {
		if err := o.FS.MkdirAll(o.FS.PathJoin(o.Dir, name), dirMode); err != nil {
			return err
		}
	}
	return syncDir(o.FS, o.Dir)
}

// makePath creates dir and its missing parents, and syncs the new directory entries.
// Other ancestors are not touched: they may not support sync (autofs, squashfs) or be
// unreadable to this user.
func makePath(fs vfs.FS, dir string) error {
	var above []string // parents of the new directories
	for at := dir; ; at = fs.PathDir(at) {
		if _, err := fs.Stat(at); err == nil || fs.PathDir(at) == at {
			break
		}
		above = append(above, fs.PathDir(at))
	}
	if err := fs.MkdirAll(dir, dirMode); err != nil {
		return err
	}
	for _, d := range above {
		if err := syncDir(fs, d); err != nil && !oserror.IsPermission(err) {
			return err
		}
	}
	return nil
}

func syncDir(fs vfs.FS, dir string) error {
	d, err := fs.OpenDir(dir)
	if err != nil {
		return fmt.Errorf("syncing directory %s: %w", dir, err)
	}
	err = d.Sync()
	if cerr := d.Close(); err == nil {
		err = cerr
	}
	if err != nil {
		return fmt.Errorf("syncing directory %s: %w", dir, err)
	}
	return nil
}

func (s *Store) walDir() string     { return s.o.FS.PathJoin(s.o.Dir, walName) }
func (s *Store) stateDir() string   { return s.o.FS.PathJoin(s.o.Dir, stateName) }
func (s *Store) segmentDir() string { return s.o.FS.PathJoin(s.o.Dir, segmentName) }

// dataPath names a level 1 data file.
func (s *Store) dataPath(num uint64) string {
	return s.o.FS.PathJoin(s.segmentDir(), fmt.Sprintf("%016d.seg", num))
}

// indexPath names a version of a run index.
func (s *Store) indexPath(id checkpoint.FileID, gen uint32) string {
	kind := "seg"
	if id.Level == 0 {
		kind = "wal"
	}
	return s.o.FS.PathJoin(s.segmentDir(), fmt.Sprintf("%016d.%s.%d.idx", id.Num, kind, gen))
}
