package store

import (
	"errors"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// probeName is a temporary file that tests whether a directory is writable.
const probeName = "PROBE"

// Check returns the error with which Open would refuse the data directory at once:
// ErrLocked, ErrReadOnly, ErrNewerFormat. It changes nothing, and does not look at the
// data.
func Check(fs vfs.FS, dir string) error {
	_, err := fs.Stat(dir)
	if oserror.IsNotExist(err) {
		return checkParent(fs, dir)
	}
	if err == nil {
		err = checkWritable(fs, dir)
	}
	if err != nil {
		return dirError(dir, err)
	}
	if _, err := fs.Stat(fs.PathJoin(dir, lockName)); oserror.IsNotExist(err) {
		return nil // the directory was never opened
	}
	lock, err := lockDir(fs, dir)
	if err != nil {
		return err
	}
	_, err = fs.Stat(fs.PathJoin(dir, formatName))
	if err == nil {
		_, err = checkFormat(&Options{FS: fs, Dir: dir})
	}
	err = errors.Join(err, lock.Close())
	if err != nil && !oserror.IsNotExist(err) {
		return dirError(dir, err)
	}
	return nil
}

// checkParent tests whether dir can be created, by creating and removing the first
// missing directory of its path.
func checkParent(fs vfs.FS, dir string) error {
	first := dir
	for up := fs.PathDir(first); up != first; up = fs.PathDir(first) {
		if _, err := fs.Stat(up); !oserror.IsNotExist(err) {
			break
		}
		first = up
	}
	err := fs.MkdirAll(first, dirMode)
	if err == nil {
		err = fs.Remove(first)
	}
	if err != nil {
		return dirError(dir, err)
	}
	return nil
}

func checkWritable(fs vfs.FS, dir string) error {
	path := fs.PathJoin(dir, probeName)
	f, err := fs.Create(path, category)
	if err != nil {
		return err
	}
	return errors.Join(f.Close(), fs.Remove(path))
}
