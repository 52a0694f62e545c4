//go:build windows || (linux && !portable)

package osfs

import (
	"os"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// info is a vfs.FileInfo without a device id.
type info struct{ os.FileInfo }

func (info) DeviceID() vfs.DeviceID { return vfs.DeviceID{} }

func stat(f *os.File) (vfs.FileInfo, error) {
	i, err := f.Stat()
	if err != nil {
		return nil, err
	}
	return info{i}, nil
}
