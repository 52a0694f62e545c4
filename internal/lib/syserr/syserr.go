// Package syserr recognizes the operating system's errors by their POSIX names, on every system.
//
// On Windows, Go defines constants such as syscall.ENOSPC, but no system call returns them, so
// errors.Is with one of them is always false there.
package syserr

import (
	"errors"
	"slices"
	"syscall"
)

// Is reports whether err wraps one of the given errors, or this system's equivalent of one.
func Is(err error, anyOf ...syscall.Errno) bool {
	if err == nil {
		return false // every write asks, and converting a code to an error may allocate
	}
	wraps := func(code syscall.Errno) bool { return errors.Is(err, code) }
	for _, name := range anyOf {
		if wraps(name) || slices.ContainsFunc(equivalents[name], wraps) {
			return true
		}
	}
	return false
}
