//go:build !linux || portable

package osfs

import (
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// OpenReadWrite opens or creates a file whose Preallocate reports ENOSYS. Pebble's
// would silently do nothing.
func (fs FS) OpenReadWrite(name string, c vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	f, err := fs.system.OpenReadWrite(name, c, opts...)
	if err != nil {
		return nil, err
	}
	return unallocated{f}, nil
}

type unallocated struct{ vfs.File }

func (unallocated) Preallocate(int64, int64) error { return syscall.ENOSYS }
