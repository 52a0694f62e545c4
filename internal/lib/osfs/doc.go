// Package osfs extends Pebble's vfs for the real file system with direct I/O, gradual
// deletion of large files, and writes that wait for space on a full disk.
package osfs
