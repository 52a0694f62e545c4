//go:build unix

package osfs

import "syscall"

// RestrictNewFiles tightens the process's umask, so that other users have no access to the
// files and folders that the process creates from now on, and the group cannot write them. This
// includes the files that Pebble creates. A stricter umask is left unchanged.
func RestrictNewFiles() {
	const least = 0o027
	syscall.Umask(syscall.Umask(0o077) | least)
}
