// Package osfs extends Pebble's vfs for the real file system with direct I/O, gradual
// deletion of large files, and writes that wait for space on a full disk.
//
// It also gives Windows the rules that the store relies on elsewhere: an open file can be renamed
// or removed, its handles stay usable, and its name is free at once (system_windows.go).
package osfs
