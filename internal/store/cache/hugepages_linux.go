//go:build !portable

package cache

import "golang.org/x/sys/unix"

// preferLarge requests huge pages, so that a heavily reused chunk needs two pages
// instead of a thousand. Failure is harmless.
func preferLarge(b []byte) { _ = unix.Madvise(b, unix.MADV_HUGEPAGE) }

// populate faults pages in, and reports whether it did, which needs Linux 5.14. Unlike a page fault, the system call
// lets Go's scheduler give the processor to another goroutine meanwhile.
func populate(b []byte) bool { return unix.Madvise(b, unix.MADV_POPULATE_WRITE) == nil }
