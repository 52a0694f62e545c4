//go:build !portable

package store

import (
	"fmt"
	"runtime"
	"syscall"
	"unsafe"
)

// memory is a mapping outside the Go heap. It is kept off the heap because the garbage
// collector lets the heap grow to twice its live size. It uses 2 MiB pages where available, so
// a direct read needs a few scatter-gather segments instead of 256, and scans cause fewer TLB
// misses.
type memory struct{ b []byte }

const hugePage = 2 << 20

// newMemory maps n bytes, which are not resident until written. The bytes are unmapped when the
// *memory becomes unreachable, so code that holds a subslice must also keep the *memory. It
// panics if the mapping fails, as the runtime does when the heap cannot grow.
func newMemory(n int64) *memory {
	all, err := syscall.Mmap(-1, 0, int(n)+hugePage, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_ANON|syscall.MAP_PRIVATE)
	if err != nil {
		panic(fmt.Sprintf("out of memory: mapping %d bytes: %v", n, err))
	}
	skip := int64(-uintptr(unsafe.Pointer(unsafe.SliceData(all))) & (hugePage - 1))
	m := &memory{all[skip : skip+n]}
	_ = syscall.Madvise(m.b, syscall.MADV_HUGEPAGE) // on failure small pages are used
	runtime.AddCleanup(m, func(b []byte) { _ = syscall.Munmap(b) }, all)
	return m
}

// rest returns b's pages to the system until they are written again.
func (m *memory) rest(b []byte) { _ = syscall.Madvise(b, syscall.MADV_DONTNEED) }
