//go:build !windows

package syserr

import "syscall"

// equivalents is empty, because these systems return the POSIX errors themselves.
var equivalents map[syscall.Errno][]syscall.Errno
