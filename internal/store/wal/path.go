package wal

import (
	"errors"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// FilePath returns the path of file n in a WAL directory.
func FilePath(fs vfs.FS, dir string, n FileNum) string { return fs.PathJoin(dir, fileName(n)) }

// Files returns the numbers of the files in a WAL directory, in order.
func Files(fs vfs.FS, dir string) ([]FileNum, error) {
	names, err := fs.List(dir)
	if err != nil {
		return nil, fmt.Errorf("list wal files: %w", err)
	}
	var nums []FileNum
	for _, name := range names {
		if n, ok := parseFileName(name); ok {
			nums = append(nums, n)
		}
	}
	slices.Sort(nums)
	return nums, nil
}

// DropSpare deletes one spare file of a WAL that is not open, to make room on a full disk. It
// returns false if there is none.
func DropSpare(fs vfs.FS, dir string) (bool, error) {
	names, err := fs.List(dir)
	if err != nil {
		return false, fmt.Errorf("list wal files: %w", err)
	}
	slices.Sort(names)
	for _, name := range slices.Backward(names) {
		if _, ok := parseSpareName(name); !ok {
			continue
		}
		if err := DropNow(fs, fs.PathJoin(dir, name)); err != nil {
			return false, fmt.Errorf("delete a spare wal file: %w", err)
		}
		return true, syncDir(fs, dir)
	}
	return false, nil
}

// TakeRoom creates and syncs a file that reserves size bytes. The caller syncs the
// directory.
func TakeRoom(fs vfs.FS, path string, size int64) error {
	h, err := fs.OpenReadWrite(path, category)
	if err != nil {
		return fmt.Errorf("create a reserve file: %w", err)
	}
	_, err = takeBlocks(fs, h, size)
	if err == nil {
		err = h.Sync()
	}
	if err = errors.Join(err, h.Close()); err != nil {
		return fmt.Errorf("fill a reserve file: %w", err)
	}
	return nil
}

// DropNow removes a file and frees its space at once, bypassing osfs's gradual
// truncation.
func DropNow(fs vfs.FS, path string) error { return vfs.Root(fs).Remove(path) }

// Steps returns the number of calls of Flush that have written batches since Open.
func (l *Log) Steps() uint64 { return l.steps.Load() }
