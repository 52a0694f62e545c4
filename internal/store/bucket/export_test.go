package bucket

import "github.com/cockroachdb/pebble/v2/vfs"

// OpenThrough lets a test confine a bucket's requests to its mock.
var OpenThrough = open

// NewFolder returns a bucket in any file system.
func NewFolder(fs vfs.FS, root string) Bucket { return newFolder(fs, root) }
