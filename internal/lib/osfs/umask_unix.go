//go:build unix

package osfs

import "syscall"

// RestrictNewFiles tightens the process's umask, so that other users have no access to files
// and folders that it creates from now on, and the group cannot write them. The umask covers
// the files that Pebble creates too. A stricter one stays.
func RestrictNewFiles() {
	const least = 0o027
	syscall.Umask(syscall.Umask(0o077) | least)
}
