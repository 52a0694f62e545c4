//go:build unix

package osfs

import (
	"io/fs"
	"syscall"
)

// Inode returns a file's inode number, or 0 if it has none.
func Inode(info fs.FileInfo) uint64 {
	if s, ok := info.Sys().(*syscall.Stat_t); ok {
		return s.Ino
	}
	return 0
}
