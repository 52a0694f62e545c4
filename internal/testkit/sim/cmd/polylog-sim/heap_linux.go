package main

import (
	"runtime/debug"
	"syscall"
)

// hugeBytes is how much of the heap's address range preferHugePages marks.
const hugeBytes = 1 << 30

// preferHugePages asks for huge pages where the heap will grow. Each event of a run is on another node,
// so with small pages most of them miss the TLB. The block is never touched, and the heap reuses its range.
func preferHugePages() {
	_ = syscall.Madvise(make([]byte, hugeBytes), syscall.MADV_HUGEPAGE) // a kernel may lack them
	debug.FreeOSMemory()
}
