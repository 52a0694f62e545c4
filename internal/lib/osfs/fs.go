package osfs

import "github.com/cockroachdb/pebble/v2/vfs"

// FS is the machine's file system, as New returns it. All methods may be called
// concurrently.
type FS struct {
	system
	reaper *reaper // nil: removed files are freed at once
}

// system is the underlying file system that FS extends. On Windows it replaces some of Pebble's methods.
type system struct{ vfs.FS }

var _ vfs.FS = FS{}

// New returns the machine's file system.
func New() FS { return FS{system{vfs.Default}, &reaper{}} }

// Shared returns the file system for a folder that other machines may use too. It frees a removed
// file at once, because it cannot know whether they have the file open.
func Shared() FS { return FS{system: system{vfs.Default}} }

// Unwrap returns the underlying Pebble file system.
func (fs FS) Unwrap() vfs.FS { return fs.FS }
