package store

import (
	"errors"
	"fmt"
	"io"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// Locked is a data directory that is locked, but not opened, so its data may be damaged. It is
// not safe for concurrent use.
type Locked struct {
	io.Closer // releases the lock
	o         Options
}

// Lock locks an existing data directory. It uses only the options FS, Dir and FullBelow.
// Errors: ErrLocked, ErrReadOnly.
func Lock(o Options) (*Locked, error) {
	lock, err := lockDir(o.FS, o.Dir)
	if err != nil {
		return nil, err
	}
	return &Locked{lock, o}, nil
}

// CanSetAside returns nil if SetAside could move the data, and the disk has room for a second
// copy of that data.
func (l *Locked) CanSetAside() error {
	fs := l.o.FS
	usage, err := fs.GetDiskUsage(l.o.Dir)
	if err != nil {
		return fmt.Errorf("checking the free space of %s: %w", l.o.Dir, err)
	}
	need := l.o.fullBelow(usage.TotalBytes)
	for _, name := range [...]string{walName, segmentName, stateName} {
		dir := fs.PathJoin(l.o.Dir, name)
		size, err := sizeOfFiles(fs, dir)
		if oserror.IsNotExist(err) {
			continue
		}
		if err != nil {
			return fmt.Errorf("measuring %s: %w", dir, err)
		}
		if own, err := fs.GetDiskUsage(dir); err == nil && own.TotalBytes != usage.TotalBytes {
			return fmt.Errorf("%s is on another disk than %s, so it cannot be moved aside", dir, l.o.Dir)
		}
		need += size
	}
	if usage.AvailBytes < need {
		return fmt.Errorf("a new copy beside the damaged one needs %d MiB, and %s has %d MiB free", need>>20, l.o.Dir, usage.AvailBytes>>20)
	}
	return nil
}

// CanSetAside is Locked.CanSetAside for a store that is still open.
func (s *Store) CanSetAside() error { return (&Locked{s.lock, s.o}).CanSetAside() }

func sizeOfFiles(fs vfs.FS, dir string) (size uint64, err error) {
	names, err := fs.List(dir)
	for _, name := range names {
		if st, err := fs.Stat(fs.PathJoin(dir, name)); err == nil { // a damaged file may have no size
			size += uint64(st.Size())
		}
	}
	return size, err
}

// SetAside durably moves all data into the subdirectory of the given name, and leaves an empty
// data directory of the given format. It deletes nothing. After a crash, a call with the same name
// completes the move; the directory must not be opened in between.
func (l *Locked) SetAside(name string, format uint32) error {
	fs, aside := l.o.FS, l.o.FS.PathJoin(l.o.Dir, name)
	if err := makePath(fs, aside); err != nil {
		return fmt.Errorf("creating %s: %w", aside, err)
	}
	for _, part := range [...]string{walName, segmentName, stateName, formatName} {
		from, to := fs.PathJoin(l.o.Dir, part), fs.PathJoin(aside, part)
		_, err := fs.Stat(to)
		if oserror.IsNotExist(err) {
			err = fs.Rename(from, to)
		}
		if err != nil && !oserror.IsNotExist(err) {
			return fmt.Errorf("moving %s aside: %w", from, err)
		}
	}
	if err := errors.Join(syncDir(fs, aside), syncDir(fs, l.o.Dir)); err != nil {
		return err
	}
	if err := writeFormat(&l.o, format); err != nil {
		return fmt.Errorf("writing the data format of %s: %w", l.o.Dir, err)
	}
	return nil
}
