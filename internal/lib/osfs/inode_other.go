//go:build !unix

package osfs

import "io/fs"

// Inode returns 0 on systems without inode numbers.
func Inode(fs.FileInfo) uint64 { return 0 }
