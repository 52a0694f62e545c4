package bucket

import "github.com/cockroachdb/pebble/v2/vfs"

// OpenS3 lets a test confine a bucket's requests to its mock.
var OpenS3 = openS3

// NewFolder returns a bucket in any file system.
func NewFolder(fs vfs.FS, root string) Bucket { return newFolder(fs, root) }
