//go:build !portable

package cache

import "syscall"

// preferLarge requests huge pages, so that a heavily reused chunk needs two pages
// instead of a thousand. Failure is harmless.
func preferLarge(b []byte) { _ = syscall.Madvise(b, syscall.MADV_HUGEPAGE) }
